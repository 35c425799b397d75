package jsonbody

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Key is a key of state in the body of a request. As a plain string, it would get U+FFFD in place of invalid UTF-8
// and of half a surrogate pair, so that different keys would become the same.
type Key string

// UnmarshalJSON implements json.Unmarshaler.
func (k *Key) UnmarshalJSON(data []byte) error {
	if data[0] == '"' && !bytes.ContainsRune(data, '\\') && utf8.Valid(data) {
		*k = Key(data[1 : len(data)-1])
		return nil
	}
	if err := json.Unmarshal(data, (*string)(k)); err != nil {
		return err
	}
	const replacement = "\uFFFD"
	text := string(data)
	written := strings.Count(text, replacement) + strings.Count(strings.ToLower(text), `\ufffd`)
	if strings.Count(string(*k), replacement) > written {
		return fmt.Errorf("a key must be valid UTF-8, and %.100q is not", *k)
	}
	return nil
}
