package envelope

import (
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"

	contrib "github.com/dapr/components-contrib/pubsub"
)

// ForTargets returns the event as the expressions of a route to an actor or a workflow see it, with the payload as JSON
// in "data". So event.data.id works whether the payload has arrived as an object, as JSON in a string, as base64, or
// without an envelope.
func (e *CloudEvent) ForTargets() *CloudEvent {
	if e.withData != nil {
		return e.withData
	}
	e.withData = e
	data := e.hiddenData()
	var fields map[string]json.RawMessage
	if data == nil || json.Unmarshal(e.Body, &fields) != nil {
		return e
	}
	fields[contrib.DataField] = data
	if body, err := json.Marshal(fields); err == nil {
		e.withData = &CloudEvent{Body: body}
	}
	return e.withData
}

// hiddenData extracts a payload that is inside a string, in base64 or without an envelope, and returns it as JSON. It
// returns nil if the field "data" is usable as it is.
func (e *CloudEvent) hiddenData() json.RawMessage {
	if data := e.At(contrib.DataField); data != nil {
		// Some SDKs and the outbox publish JSON as text by default, so "data" can be a string that contains JSON.
		if inner := unquote(data); isObjectOrArray(inner) {
			return inner
		}
		return nil
	}
	data := e.At(contrib.DataBase64Field)
	if data == nil && e.At(contrib.SpecVersionField) == nil { // the message is plain JSON, not a CloudEvent
		return e.Body
	}
	if decoded, err := base64.StdEncoding.DecodeString(text(data)); err == nil && utf8.Valid(decoded) && isObjectOrArray(decoded) {
		return decoded
	}
	return data
}
