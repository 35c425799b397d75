package envelope

import (
	"bytes"
	"encoding/json"
	"iter"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// members yields the name and the raw value of each field of a JSON object, and nothing for other JSON values. The JSON
// must be valid. encoding/json would also decode the values, which takes much longer.
func members(object []byte) iter.Seq2[[]byte, json.RawMessage] {
	return func(yield func([]byte, json.RawMessage) bool) {
		object = bytes.TrimSpace(object)
		if !bytes.HasPrefix(object, []byte("{")) {
			return
		}
		var name []byte
		depth := 0
		valueStart := 0 // the offset of the current field's value, or 0 before the field's colon
		for i := 0; i < len(object); i++ {
			switch object[i] {
			case '"':
				begin := i
				for i++; object[i] != '"'; i++ {
					if object[i] == '\\' {
						i++
					}
				}
				if depth == 1 && valueStart == 0 {
					name = object[begin : i+1]
				}
			case ':':
				if depth == 1 {
					valueStart = i + 1
				}
			case '{', '[':
				depth++
			case ',', '}', ']':
				if depth == 1 && valueStart > 0 {
					if !yield(unquote(name), bytes.TrimSpace(object[valueStart:i])) {
						return
					}
					valueStart = 0
				}
				if object[i] != ',' {
					depth--
				}
			}
		}
	}
}

// ObjectOf returns the data if it is a JSON object, and otherwise nil.
func ObjectOf(data []byte) []byte {
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")) && json.Valid(data) {
		return data
	}
	return nil
}

func isObjectOrArray(data []byte) bool {
	return json.Valid(data) && bytes.ContainsAny(bytes.TrimSpace(data)[:1], "{[")
}

// text returns the value of a JSON string, or "" for other values.
func text(value json.RawMessage) string { return string(unquote(value)) }

// unquote returns the content of a valid JSON string, or nil for other values. A string without escapes is usually not
// copied.
func unquote(value []byte) []byte {
	if len(value) < 2 || value[0] != '"' {
		return nil
	}
	if inner := value[1 : len(value)-1]; bytes.IndexByte(inner, '\\') < 0 && utf8.Valid(inner) {
		return inner
	}
	var s string
	_ = json.Unmarshal(value, &s) // cannot fail, because callers pass valid JSON
	return []byte(s)
}

// appendMember appends "name":"value" and a comma to an unfinished JSON object. Only the value is escaped.
func appendMember(object []byte, name, value string) []byte {
	object = append(object, '"')
	object = append(object, name...)
	object = append(object, `":`...)
	object = jsonbody.AppendString(object, value)
	return append(object, ',')
}
