package pubsub

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dapr/components-contrib/contenttype"
	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/actor/turntrace"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventmetadata"
	"github.com/hyperdapr/dapr/pkg/runtime/jsontext"
)

// cloudEvent is a message of a broker as a CloudEvent.
type cloudEvent struct {
	message *contrib.NewMessage
	body    []byte // the CloudEvent as JSON
	// topic is the one to which the message was published. The subscription can have a wildcard instead.
	topic string
	// wildcard is the subscription's topic, if that is another one and the broker has Behaviour.ReportsWildcard.
	wildcard string
	// expiration, baggage and trace are fields of the event. They are empty if it does not have them.
	expiration string
	baggage    string
	trace      Trace
	fields     map[string]any // nil until decoded is called
	// number counts the events of a consumer in the order in which the driver has delivered them.
	number uint64
	// source is the driver's batch in which the event arrived, or nil.
	source *driverBatch
	// messageID is Delivery.ID. generatedID says that the event's own ID does not come from its publisher.
	messageID   string
	generatedID bool
	withData    *cloudEvent // nil until forTargets is called
}

// toCloudEvent returns the message as a CloudEvent. A message that is not a JSON object comes
// from another program: the app gets it like a raw payload. The other fields of the event can be
// in the headers of the message, which is the binary mode of CloudEvents.
func toCloudEvent(d *Delivery, pubsub, topic string, raw bool) (*cloudEvent, error) {
	m := d.NewMessage
	e := &cloudEvent{message: m, body: m.Data, topic: strings.ToValidUTF8(topic, "\uFFFD"), source: d.source, messageID: d.ID}
	isObject := !raw && objectOf(m.Data) != nil
	if !isObject || e.isBinaryMode() {
		e.generatedID = raw || m.Metadata["ce_id"] == ""
		var err error
		e.body, err = wrap(d, pubsub, topic, raw)
		if err != nil {
			return nil, err
		}
	}
	e.readFields()
	return e, nil
}

// readFields sets the expiration, the trace context and the baggage in one pass over the body. The metadata of the
// message supplies a trace context or baggage that the body lacks.
func (e *cloudEvent) readFields() {
	m := e.message
	var traceID json.RawMessage
	for name, value := range members(e.body) {
		switch string(name) {
		case contrib.ExpirationField:
			e.expiration = text(value)
		case contrib.TraceIDField:
			traceID = value
		case contrib.TraceParentField:
			e.trace.Parent = text(value)
		case contrib.TraceStateField:
			e.trace.State = text(value)
		case baggage:
			e.baggage = text(value)
		}
	}
	if e.trace.Parent == "" {
		e.trace.Parent = cmp.Or(text(traceID), m.Metadata[traceParent])
	}
	// An event from an older sidecar, or with an envelope of the app, can still name the turn that has published it.
	e.trace.State = turntrace.Without(cmp.Or(e.trace.State, m.Metadata[traceState]))
	e.baggage = joinapi.Carry(m.Metadata[baggage], cmp.Or(e.baggage, m.Metadata[baggage]))
}

// isBinaryMode reports whether the headers of a message have the fields of its CloudEvent, so that the JSON
// object in its body is only the data.
func (e *cloudEvent) isBinaryMode() bool {
	headers := e.message.Metadata
	if headers["ce_specversion"] == "" || isCloudEvent(headers["content-type"]) {
		return false
	}
	// An app can publish a complete event with the metadata of another one.
	return e.at(contrib.SpecVersionField) == nil || contenttype.IsBinaryContentType(headers["content-type"])
}

// wrap returns a CloudEvent whose data is the message.
func wrap(d *Delivery, pubsub, topic string, raw bool) ([]byte, error) {
	event := contrib.FromRawPayload(d.Data, topic, pubsub)
	if d.ID != "" { // with a stable ID, the app can recognize a redelivery
		event[contrib.IDField] = uuid.NewSHA1(uuid.Nil, []byte(topic+" "+d.ID)).String()
	}
	if raw {
		if parent := d.Metadata[traceParent]; parent != "" {
			event[contrib.TraceIDField] = parent
			event[contrib.TraceStateField] = d.Metadata[traceState]
		}
		return json.Marshal(event)
	}
	if contentType := d.Metadata["content-type"]; contentType != "" && d.Metadata["ce_specversion"] != "" {
		event[contrib.DataContentTypeField] = contentType
		if jsontext.IsType(contentType) && utf8.Valid(d.Data) && json.Valid(d.Data) {
			delete(event, contrib.DataBase64Field)
			event[contrib.DataField] = json.RawMessage(d.Data)
		}
	}
	for name, value := range d.Metadata {
		if field, ok := strings.CutPrefix(name, "ce_"); ok {
			event[field] = value
		}
	}
	return json.Marshal(event)
}

// at returns the field at a path as JSON, or nil.
func (e *cloudEvent) at(path ...string) json.RawMessage {
	found := json.RawMessage(e.body)
	for _, wanted := range path {
		object := found
		found = nil
		for name, value := range members(object) {
			if string(name) == wanted {
				found = value // the last one counts, as in encoding/json
			}
		}
	}
	return found
}

// text returns a field that is a string, or "" if its value is something else.
func (e *cloudEvent) text(name string) string { return text(e.at(name)) }

// id returns the event's ID for logs.
func (e *cloudEvent) id() string { return e.text(contrib.IDField) }

// expired reports whether the event is past its expiration. It reads the clock only for an event that has one.
func (e *cloudEvent) expired(now func() time.Time) bool {
	if e.expiration == "" {
		return false
	}
	end, err := time.Parse(time.RFC3339, e.expiration)
	return err == nil && end.Before(now())
}

// decoded returns all fields as Go values.
func (e *cloudEvent) decoded() (map[string]any, error) {
	if e.fields != nil {
		return e.fields, nil
	}
	err := json.Unmarshal(e.body, &e.fields)
	return e.fields, err
}

// data returns the event's data as the publisher has sent it.
func (e *cloudEvent) data() []byte {
	if encoded := e.text(contrib.DataBase64Field); encoded != "" {
		if data, err := base64.StdEncoding.DecodeString(encoded); err == nil {
			return data
		}
	}
	data := e.at(contrib.DataField)
	contentType := e.text(contrib.DataContentTypeField)
	if !bytes.HasPrefix(data, []byte(`"`)) || contenttype.IsJSONContentType(contentType) {
		return data
	}
	inner := unquote(data)
	// Some publishers write the other JSON types, such as application/problem+json, as text.
	if !jsontext.IsType(contentType) || isObjectOrArray(inner) {
		return inner
	}
	return data
}

// extensions returns the fields that the messages of the protocol do not have. The topic and the component are among
// them: those of a dead letter say where it was first published.
func (e *cloudEvent) extensions() *structpb.Struct {
	all, err := e.decoded()
	if err != nil {
		return nil
	}
	s := &structpb.Struct{Fields: make(map[string]*structpb.Value)}
	for name, value := range all {
		switch name {
		case contrib.IDField, contrib.SourceField, contrib.TypeField, contrib.SpecVersionField, contrib.DataContentTypeField,
			contrib.DataField, contrib.DataBase64Field:
			continue
		}
		if v, err := structpb.NewValue(value); err == nil {
			s.Fields[name] = v
		}
	}
	return s
}

// metadata returns the metadata for the app. The caller must not change it.
func (e *cloudEvent) metadata() map[string]string {
	if e.wildcard == "" {
		return e.message.Metadata
	}
	all := WithDefaults(e.message.Metadata, nil)
	all[eventmetadata.TopicKey] = e.topic
	return all
}

// callbackTopic returns the topic by which a gRPC app finds the handler of the event.
func (e *cloudEvent) callbackTopic() string { return cmp.Or(e.wildcard, e.topic) }

// streamedRequest returns the event for a streaming subscription. A stream has no headers for each event, so the
// metadata is among the extensions.
func (e *cloudEvent) streamedRequest(s *subscription, path string) *runtimev1.TopicEventRequest {
	request := e.request(s, path)
	if request.Extensions == nil {
		request.Extensions = &structpb.Struct{Fields: make(map[string]*structpb.Value)}
	}
	for name, value := range e.metadata() { // protobuf refuses invalid text
		request.Extensions.Fields[eventmetadata.Prefix+strings.ToValidUTF8(name, "\uFFFD")] = structpb.NewStringValue(strings.ToValidUTF8(value, "\uFFFD"))
	}
	return request
}

// request returns the event for an app that speaks gRPC.
func (e *cloudEvent) request(s *subscription, path string) *runtimev1.TopicEventRequest {
	return &runtimev1.TopicEventRequest{
		Id: e.id(), Source: e.text(contrib.SourceField), Type: e.text(contrib.TypeField), SpecVersion: e.text(contrib.SpecVersionField),
		DataContentType: e.text(contrib.DataContentTypeField), Data: e.data(), Topic: e.topic,
		PubsubName: s.PubsubName, Path: path, Extensions: e.extensions(),
	}
}
