package pubsub

import (
	"bytes"

	"github.com/hyperdapr/dapr/pkg/runtime/jsontext"
)

// maxDepth is how many levels of objects and arrays a CloudEvent may have. encoding/json, and so the
// sidecar of a subscriber, reads no more.
const maxDepth = 10000

// tooDeep reports whether the event is JSON, and its CloudEvent would have more than maxDepth levels.
func (e *Event) tooDeep() bool {
	if bytes.Count(e.Data, []byte("["))+bytes.Count(e.Data, []byte("{")) < maxDepth { // counting is much quicker than nesting
		return false
	}
	if isCloudEvent(e.ContentType) {
		return nesting(e.Data) > maxDepth
	}
	return jsontext.IsType(e.ContentType) && nesting(e.Data)+1 > maxDepth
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
