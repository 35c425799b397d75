package jsonbody

import (
	"encoding/json"
	"slices"
	"strings"
)

// finite replaces what Python's encoder writes for numbers that JSON lacks.
var finite = strings.NewReplacer("NaN", "0", "Infinity", "0")

// Item is an element of a list.
type Item struct {
	// JSON may have NaN or Infinity, and is valid otherwise.
	JSON []byte
	// ID is its field "id", or "" if that is no string.
	ID string
}

// CutList returns the items of the array in a field of an object, and the object with that array emptied. There are no
// items if the JSON is invalid, has no such array, or has more than limit items in it.
func CutList(object []byte, name string, limit int) (rest []byte, items []Item) {
	s := scanner{text: object}
	if !json.Valid([]byte(finite.Replace(string(object)))) || !s.seek(name) || s.peek() != '[' {
		return nil, nil
	}
	s.at++
	start := s.at
	for s.more() {
		if len(items) == limit {
			return nil, nil
		}
		item := Item{JSON: s.skip()}
		if inner := (scanner{text: item.JSON}); inner.seek("id") && inner.peek() == '"' {
			item.ID = strings.ToValidUTF8(string(inner.unquoted()), "\uFFFD")
		}
		items = append(items, item)
	}
	return slices.Concat(object[:start], object[s.at-1:]), items
}

// seek enters the next value, and stops before its field with a name. It reports whether there is one.
func (s *scanner) seek(name string) bool {
	if s.peek() != '{' {
		return false
	}
	for s.at++; s.more(); s.skip() {
		if string(s.unquoted()) == name {
			return true
		}
	}
	return false
}
