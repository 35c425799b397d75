package secrettext

import (
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// This file gives equal JSON values the same text, so that they can be compared.

// CanonicalJSON returns JSON with sorted keys, uniform spacing and no needless escapes. With the indent "", it has no spacing.
// Format returns any other text as it is.
func CanonicalJSON(text, indent string) string {
	var value any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber() // a float would make two large ids equal
	if !utf8.ValidString(text) || !json.Valid([]byte(text)) || decoder.Decode(&value) != nil {
		return text
	}
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	_ = encoder.Encode(value) // it was read from JSON
	return strings.TrimSuffix(b.String(), "\n")
}
