package driver

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"

	"github.com/dapr/components-contrib/state"
)

// This file keeps binary values in databases that only have a place for text. Text is stored
// as it is, so that Dapr and other programs can read it.

// marker is before a value in base64.
const marker = "dapr-base64-v1:"

// EncodeText returns the request with a value that is a []byte of valid UTF-8. The value of r must be a
// []byte or a json.RawMessage.
func EncodeText(r state.SetRequest) *state.SetRequest {
	value, _ := r.Value.([]byte)
	if text, ok := r.Value.(json.RawMessage); ok {
		value = text
	}
	if !utf8.Valid(value) || bytes.HasPrefix(value, []byte(marker)) {
		value = base64.StdEncoding.AppendEncode([]byte(marker), value)
	}
	r.Value = value
	return &r
}

// DecodeText takes the results of a driver's Get, and returns them with the value that EncodeText was given.
func DecodeText(r *state.GetResponse, err error) (*state.GetResponse, error) {
	if err != nil {
		return nil, err
	}
	if encoded, ok := bytes.CutPrefix(r.Data, []byte(marker)); ok {
		if value, err := base64.StdEncoding.AppendDecode(nil, encoded); err == nil { // otherwise, another program wrote the text
			r.Data = value
		}
	}
	return r, nil
}
