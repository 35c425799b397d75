// Package jsontext writes JSON strings without reflection. It is for code that runs with every
// event or call.
package jsontext

import "encoding/json"

// AppendString appends the text to b as a JSON string.
func AppendString(b []byte, text string) []byte {
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(text) // never fails for a string
			return append(b, quoted...)
		}
	}
	return append(append(append(b, '"'), text...), '"')
}
