package envelope

import (
	"bytes"

	"github.com/hyperdapr/dapr/pkg/runtime/jsontext"
)

// MaxDepth is how many levels of objects and arrays a CloudEvent may have. encoding/json, and so the
// sidecar of a subscriber, reads no more.
const MaxDepth = 10000

// TooDeep reports whether the event is JSON, and its CloudEvent would have more than MaxDepth levels.
func TooDeep(e *Event) bool {
	if bytes.Count(e.Data, []byte("["))+bytes.Count(e.Data, []byte("{")) < MaxDepth { // counting is much quicker than nesting
		return false
	}
	if IsCloudEvent(e.ContentType) {
		return nesting(e.Data) > MaxDepth
	}
	return jsontext.IsType(e.ContentType) && nesting(e.Data)+1 > MaxDepth
}

// nesting returns the number of levels in JSON text, which need not be valid.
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
