package envelope

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dapr/components-contrib/contenttype"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// Options has the values that the sidecar, and not the publishing app, contributes to a CloudEvent.
type Options struct {
	AppID, PubSub, Topic string
	// Now is the time of the publish, which is written to the CloudEvent's field "time".
	Now time.Time
	// Due is when a delayed event will be published, and is zero for other events. The time to live of a delayed event
	// counts from Due.
	Due time.Time
	// BrokerExpires says that the broker enforces the time to live, so the envelope needs no expiration.
	BrokerExpires bool
}

// New wraps a published event in a CloudEvent, and returns the JSON. If the app has sent a CloudEvent itself, New fills
// in missing fields, and overwrites topic, pubsubname and, if the sidecar enforces a time to live, expiration. The
// app's numbers are never converted to floats, so they keep their precision.
func New(e *Event, o Options) ([]byte, error) {
	parent := cmp.Or(events.Override(e.Metadata, TraceParentKey), e.Trace.Parent, noTrace)
	state := cmp.Or(events.Override(e.Metadata, TraceStateKey), e.Trace.State)
	eventBaggage := joinapi.Carry(e.Baggage, cmp.Or(events.Override(e.Metadata, BaggageKey), e.Baggage))
	expiration := ""
	if ttl, ok, _ := contribmetadata.TryGetTTL(e.Metadata); ok && !o.BrokerExpires {
		expiration = cmp.Or(o.Due, o.Now).UTC().Add(ttl).Format(time.RFC3339)
	}
	if IsCloudEvent(e.ContentType) {
		defaults := map[string]string{
			contrib.SourceField: contrib.DefaultCloudEventSource, contrib.TypeField: contrib.DefaultCloudEventType,
			contrib.SpecVersionField: contrib.CloudEventsSpecVersion, contrib.IDField: uuid.NewString(),
			contrib.TimeField: o.Now.Format(time.RFC3339), contrib.TraceIDField: parent, contrib.TraceParentField: parent, contrib.TraceStateField: state,
		}
		if eventBaggage != "" {
			defaults[BaggageKey] = eventBaggage
		}
		return completeEnvelope(e.Data, defaults, map[string]string{contrib.TopicField: o.Topic, contrib.PubsubField: o.PubSub, contrib.ExpirationField: expiration})
	}
	object := append(make([]byte, 0, len(e.Data)+512), '{')
	object = appendData(object, e)
	for _, field := range [...]struct{ name, value string }{
		{BaggageKey, eventBaggage},
		{contrib.DataContentTypeField, cmp.Or(e.ContentType, contrib.DefaultCloudEventDataContentType)},
		{contrib.ExpirationField, expiration},
		{contrib.IDField, cmp.Or(events.Override(e.Metadata, contrib.IDField), uuid.NewString())},
		{contrib.PubsubField, o.PubSub},
		{contrib.SourceField, cmp.Or(events.Override(e.Metadata, contrib.SourceField), o.AppID)},
		{contrib.SpecVersionField, contrib.CloudEventsSpecVersion},
		{contrib.SubjectField, events.Override(e.Metadata, contrib.SubjectField)},
		{contrib.TimeField, o.Now.Format(time.RFC3339)},
		{contrib.TopicField, o.Topic},
		{contrib.TraceIDField, parent},
		{contrib.TraceParentField, parent},
		{contrib.TraceStateField, state},
		{contrib.TypeField, cmp.Or(events.Override(e.Metadata, contrib.TypeField), contrib.DefaultCloudEventType)},
	} {
		if field.value != "" || field.name == contrib.TraceStateField {
			object = appendMember(object, field.name, field.value)
		}
	}
	object[len(object)-1] = '}' // the closing brace replaces the comma after the last field
	return object, nil
}

// appendData appends the event's payload and a comma to an unfinished CloudEvent. Binary data goes into data_base64.
// Other data goes into the field data: as JSON if it is valid and has a JSON content type, and otherwise as a string.
func appendData(object []byte, e *Event) []byte {
	if !utf8.Valid(e.Data) || contenttype.IsBinaryContentType(e.ContentType) || contenttype.IsCloudEventProtobuf(e.ContentType, e.Data) {
		return appendMember(object, contrib.DataBase64Field, base64.StdEncoding.EncodeToString(e.Data))
	}
	if jsonbody.IsType(e.ContentType) {
		withData := bytes.NewBuffer(append(object, `"data":`...))
		if err := json.Compact(withData, e.Data); err == nil {
			return append(withData.Bytes(), ',')
		}
	}
	return appendMember(object, contrib.DataField, string(e.Data))
}

// IsCloudEvent reports whether the content type, such as application/cloudevents+json, declares a CloudEvent.
func IsCloudEvent(contentType string) bool {
	mediaType, _, _ := strings.Cut(contentType, ";")
	mediaType = strings.TrimSpace(mediaType)
	return strings.EqualFold(mediaType, contenttype.CloudEventContentType) || strings.EqualFold(mediaType, "application/cloudevents")
}

// WithID returns the CloudEvent with another ID. It returns the data unchanged if that is not a JSON object.
func WithID(data []byte, id string) []byte {
	changed, err := completeEnvelope(data, nil, map[string]string{contrib.IDField: id})
	if err != nil {
		return data
	}
	return changed
}

// completeEnvelope returns an app's own CloudEvent with two changes: defaults fill the missing fields, and the
// non-empty values of set overwrite fields. If the baggage in defaults has the entry that routes traffic to a
// developer's "dapr run --join" session, that entry is also added to the event's own baggage.
func completeEnvelope(data []byte, defaults, set map[string]string) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return nil, err
	}
	if fields == nil {
		return nil, errors.New("the event is null, not a JSON object")
	}
	if _, traced := fields[contrib.TraceIDField]; traced {
		delete(defaults, contrib.TraceParentField)
	}
	if joinapi.Marked(defaults[BaggageKey]) != "" && len(fields[BaggageKey]) > 0 {
		marked := joinapi.Carry(defaults[BaggageKey], text(fields[BaggageKey]))
		fields[BaggageKey], _ = json.Marshal(marked)
	}
	for name, value := range defaults {
		if old := fields[name]; len(old) == 0 || string(old) == "null" {
			fields[name], _ = json.Marshal(value)
		}
	}
	for name, value := range set {
		if value != "" {
			fields[name], _ = json.Marshal(value)
		}
	}
	return json.Marshal(fields)
}
