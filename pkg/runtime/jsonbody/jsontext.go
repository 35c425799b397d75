package jsonbody

import "encoding/json"

// This file writes JSON strings without reflection. It is for code that runs with every
// event or call.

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
