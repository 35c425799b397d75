package inverted

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// A key that is no stem begins with one of these characters or with analysis.CodeMark. No token begins so.
const (
	valueMark     = "=" // the documents that have a value at a path
	listedMark    = "[" // the same for a path through an array, where older sidecars must not find the value
	revisionMark  = "!" // the documents that have the terms of a revision
	beginningMark = "<" // the words that begin with two letters
	endingMark    = ">" // the words that end with two letters
)

// term identifies a list of postings.
type term struct {
	key string
	// form is a token as it is written, and field the identifier of its field. Both are set for a stem or a code.
	form, field string
}

// field is a path in a document. The zero value is the document itself.
type field struct {
	digest [sha256.Size]byte
	// id has four bytes for each key, so it begins with that of each field above.
	id string
}

func (f field) child(key string) field {
	digest := sha256.Sum256(append(f.digest[:], key...))
	return field{digest: digest, id: f.id + string(digest[:4])}
}

func fieldAt(path []string) (f field) {
	for _, key := range path {
		f = f.child(key)
	}
	return f
}

// valueKey returns the key of the documents in which the field has a string, a number, a boolean or null.
func (f field) valueKey(mark string, value any) string {
	if number, ok := value.(json.Number); ok {
		value, _ = number.Float64() // the block has refused a number beyond the range of a float
	}
	if number, ok := value.(float64); ok && number == 0 {
		value = 0.0 // -0 equals 0
	}
	digest := sha256.Sum256(fmt.Appendf(f.digest[:], "%T %[1]v", value))
	return mark + string(digest[:12])
}

// valueKeys returns the keys of the documents that have one of the values at a path.
func valueKeys(path []string, values []any) (keys []string) {
	f := fieldAt(path)
	for _, value := range values {
		keys = append(keys, f.valueKey(valueMark, value))
		if len(path) > 1 {
			keys = append(keys, f.valueKey(listedMark, value))
		}
	}
	return keys
}

// Text returns a string or a number as the text that is searched, and "" for other values.
func Text(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case json.Number:
		switch text := v.String(); {
		case strings.ContainsAny(text, "eE"):
			number, _ := v.Float64() // the block has refused a number beyond the range of a float
			return Text(number)
		case strings.Contains(text, "."): // 2.50 is 2.5, and 2.0 is 2
			return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		default:
			return text
		}
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return ""
}
