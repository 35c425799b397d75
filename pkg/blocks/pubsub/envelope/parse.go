package envelope

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"strings"
	"time"

	"github.com/dapr/components-contrib/contenttype"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// CloudEvent is a message received from a broker, together with the CloudEvent JSON that a subscriber gets for it.
type CloudEvent struct {
	Message *contrib.NewMessage
	Body    []byte // the CloudEvent as JSON
	// Topic is the topic to which the message was published, even if the subscription has a wildcard.
	Topic string
	// Wildcard is the subscribed pattern, such as "orders.*", if a gRPC app needs the pattern to find the event's handler.
	// Otherwise Wildcard is empty.
	Wildcard string
	// expiration, Baggage and Trace are read from the CloudEvent when it is parsed, and are empty if absent. Baggage
	// and Trace fall back to the message's metadata.
	expiration string
	Baggage    string
	Trace      Trace
	fields     map[string]any // caches the decoded Body, and is nil until Decoded is called
	// MessageID is the broker's ID of the message, or "". GeneratedID says that the sidecar has made up the CloudEvent's
	// ID.
	MessageID   string
	GeneratedID bool
	withData    *CloudEvent // caches the result of ForTargets, and is nil until its first call
}

// Parse returns a broker's message as a CloudEvent. A JSON object is taken as the CloudEvent itself. Any other message,
// and every message if raw is set, becomes the data of a new CloudEvent. So does a message in the binary mode of
// CloudEvents, whose fields are in headers such as ce_id.
//
// messageID is the broker's ID of the message, and may be empty.
func Parse(m *contrib.NewMessage, messageID, pubsub, topic string, raw bool) (*CloudEvent, error) {
	e := &CloudEvent{Message: m, Body: m.Data, Topic: strings.ToValidUTF8(topic, "\uFFFD"), MessageID: messageID}
	isObject := !raw && ObjectOf(m.Data) != nil
	if !isObject || e.isBinaryMode() {
		e.GeneratedID = raw || m.Metadata["ce_id"] == ""
		var err error
		e.Body, err = wrap(m, messageID, pubsub, topic, raw)
		if err != nil {
			return nil, err
		}
	}
	e.readFields()
	return e, nil
}

// readFields sets the expiration, the trace context and the baggage in one pass over the body. The metadata of the
// message supplies a trace context or baggage that the body lacks.
func (e *CloudEvent) readFields() {
	m := e.Message
	var traceID json.RawMessage
	for name, value := range members(e.Body) {
		switch string(name) {
		case contrib.ExpirationField:
			e.expiration = text(value)
		case contrib.TraceIDField:
			traceID = value
		case contrib.TraceParentField:
			e.Trace.Parent = text(value)
		case contrib.TraceStateField:
			e.Trace.State = text(value)
		case BaggageKey:
			e.Baggage = text(value)
		}
	}
	if e.Trace.Parent == "" {
		e.Trace.Parent = cmp.Or(text(traceID), m.Metadata[TraceParentKey])
	}
	// If an actor has published the event, tracestate may name the actor's turn, that is, the method call that was
	// running. The name is removed, so that the subscriber's requests are not taken for part of that turn. It is only
	// present if the app itself has built the CloudEvent, or in a stored event from before publishers removed it.
	e.Trace.State = tracing.WithoutTurn(cmp.Or(e.Trace.State, m.Metadata[TraceStateKey]))
	e.Baggage = joinapi.Carry(m.Metadata[BaggageKey], cmp.Or(e.Baggage, m.Metadata[BaggageKey]))
}

// isBinaryMode reports whether the headers of a message have the fields of its CloudEvent, so that the JSON
// object in its body is only the data.
func (e *CloudEvent) isBinaryMode() bool {
	headers := e.Message.Metadata
	if headers["ce_specversion"] == "" || IsCloudEvent(headers["content-type"]) {
		return false
	}
	// An app that forwards a complete CloudEvent can copy the ce_ headers of another event. So a body with its own
	// specversion wins over the headers, unless the content type is binary.
	return e.At(contrib.SpecVersionField) == nil || contenttype.IsBinaryContentType(headers["content-type"])
}

// At returns the JSON of the field at a path such as "data", "orderId", or nil if the event has no such field.
func (e *CloudEvent) At(path ...string) json.RawMessage {
	found := json.RawMessage(e.Body)
	for _, wanted := range path {
		object := found
		found = nil
		for name, value := range members(object) {
			if string(name) == wanted {
				found = value // if a name occurs twice, the last value wins, as in encoding/json
			}
		}
	}
	return found
}

// Text returns the value of a top-level field of the CloudEvent, or "" if the field is missing or not a string.
func (e *CloudEvent) Text(name string) string { return text(e.At(name)) }

// ID returns the event's ID for logs.
func (e *CloudEvent) ID() string { return e.Text(contrib.IDField) }

// Expired reports whether the event is past its expiration. now is called only for an event with an expiration.
func (e *CloudEvent) Expired(now func() time.Time) bool {
	if e.expiration == "" {
		return false
	}
	end, err := time.Parse(time.RFC3339, e.expiration)
	return err == nil && end.Before(now())
}

// Decoded returns the CloudEvent's JSON decoded into a map. The map is cached, so callers share it.
func (e *CloudEvent) Decoded() (map[string]any, error) {
	if e.fields != nil {
		return e.fields, nil
	}
	err := json.Unmarshal(e.Body, &e.fields)
	return e.fields, err
}

// Data returns the event's data as the publisher has sent it.
func (e *CloudEvent) Data() []byte {
	if encoded := e.Text(contrib.DataBase64Field); encoded != "" {
		if data, err := base64.StdEncoding.DecodeString(encoded); err == nil {
			return data
		}
	}
	data := e.At(contrib.DataField)
	contentType := e.Text(contrib.DataContentTypeField)
	if !bytes.HasPrefix(data, []byte(`"`)) || contenttype.IsJSONContentType(contentType) {
		return data
	}
	inner := unquote(data)
	// For JSON types other than application/json, such as application/problem+json, some publishers put the JSON into a
	// string. So a string that holds an object or an array is unquoted, as is the string of any non-JSON type.
	if !jsonbody.IsType(contentType) || isObjectOrArray(inner) {
		return inner
	}
	return data
}

// Metadata returns the message's metadata as the app gets it, which includes the event's actual topic if Wildcard is
// set. The caller must not change the map.
func (e *CloudEvent) Metadata() map[string]string {
	if e.Wildcard == "" {
		return e.Message.Metadata
	}
	all := make(map[string]string, len(e.Message.Metadata)+1)
	maps.Copy(all, e.Message.Metadata)
	all[events.TopicKey] = e.Topic
	return all
}

// ParsePublished converts an outgoing message to the CloudEvent that a subscriber would get. topic is the name that the
// app uses, without a prefix such as the namespace.
func ParsePublished(req *contrib.PublishRequest, pubsub, topic string) (*CloudEvent, error) {
	raw, _ := contribmetadata.IsRawPayload(req.Metadata) // an invalid rawPayload was refused before publishing
	return Parse(&contrib.NewMessage{Data: req.Data}, "", pubsub, topic, raw)
}

// FieldOf returns a string field of a message's data, or "" if the data is no JSON object or lacks such a field.
func FieldOf(data []byte, name string) string { return (&CloudEvent{Body: ObjectOf(data)}).Text(name) }
