package envelope

import (
	"bytes"

	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// MaxDepth is how deeply the objects and arrays of a CloudEvent may be nested. It is the limit of encoding/json, so a
// subscriber's sidecar could not parse a deeper event.
const MaxDepth = 10000

// TooDeep reports whether the event is JSON, and its CloudEvent would have more than MaxDepth levels.
func TooDeep(e *Event) bool {
	// JSON with few opening brackets cannot be too deep, and counting them is much faster than measuring the depth.
	if bytes.Count(e.Data, []byte("["))+bytes.Count(e.Data, []byte("{")) < MaxDepth {
		return false
	}
	if IsCloudEvent(e.ContentType) {
		return nesting(e.Data) > MaxDepth
	}
	return jsonbody.IsType(e.ContentType) && nesting(e.Data)+1 > MaxDepth
}

// nesting returns the greatest depth of nested objects and arrays in JSON text, which need not be valid.
func nesting(data []byte) (deepest int) {
	depth := 0
	inString := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '"':
			inString = !inString
		case inString:
			if c == '\\' {
				i++
			}
		case c == '[' || c == '{':
			depth++
			deepest = max(deepest, depth)
		case c == ']' || c == '}':
			depth--
		}
	}
	return deepest
}
