package workflowhistory

import (
	"encoding/json"
	"strings"
)

// maxReference limits the text of a Reference, in bytes. A longer payload is the app's own data, and is not parsed.
const maxReference = 16 << 10

// Reference stands for a payload that the SDK for .NET or JavaScript keeps in a binary store.
type Reference struct {
	Version int    `json:"v"`
	Store   string `json:"store"`
	// File is PREFIX/INSTANCE/SHA256. The app chooses the prefix, and the instance may be another one.
	File string `json:"key"`
	// Size is the length of the file, in bytes.
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
	// Stages are the transformations between the payload and the file, such as a compression.
	Stages []json.RawMessage `json:"stages"`
}

// ReferenceIn reports whether a serialized payload is an object with the only field "$daprRef". The Reference is zero if
// that field is malformed.
func ReferenceIn(payload string) (r Reference, ok bool) {
	const name = "$daprRef"
	if len(payload) > maxReference || !strings.Contains(payload, name) {
		return r, false
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal([]byte(payload), &fields) // Only objects have fields.
	if len(fields) != 1 || fields[name] == nil {
		return r, false
	}
	if err := json.Unmarshal(fields[name], &r); err != nil {
		return Reference{}, true
	}
	return r, true
}
