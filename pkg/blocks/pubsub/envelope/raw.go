package envelope

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"strings"
	"unicode/utf8"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// RawMetadata returns the metadata for a rawPayload publish. No CloudEvent carries the trace context and the baggage,
// so they are added to the metadata, unless the publisher has set them there. The baggage entry that routes traffic to
// a developer's "dapr run --join" session is added in either case.
func RawMetadata(e *Event) map[string]string {
	metadata := make(map[string]string, len(e.Metadata))
	maps.Copy(metadata, e.Metadata)
	if e.Trace.Parent != "" && metadata[TraceParentKey] == "" {
		metadata[TraceParentKey] = e.Trace.Parent
		if e.Trace.State != "" {
			metadata[TraceStateKey] = e.Trace.State
		}
	}
	if e.Baggage != "" {
		metadata[BaggageKey] = joinapi.Carry(e.Baggage, cmp.Or(metadata[BaggageKey], e.Baggage))
	}
	return metadata
}

// wrap returns a CloudEvent whose data is the message.
func wrap(m *contrib.NewMessage, messageID, pubsub, topic string, raw bool) ([]byte, error) {
	event := contrib.FromRawPayload(m.Data, topic, pubsub)
	if messageID != "" { // with a stable ID, the app can recognize a redelivery
		event[contrib.IDField] = uuid.NewSHA1(uuid.Nil, []byte(topic+" "+messageID)).String()
	}
	if raw {
		if parent := m.Metadata[TraceParentKey]; parent != "" {
			event[contrib.TraceIDField] = parent
			event[contrib.TraceStateField] = m.Metadata[TraceStateKey]
		}
		return json.Marshal(event)
	}
	if contentType := m.Metadata["content-type"]; contentType != "" && m.Metadata["ce_specversion"] != "" {
		event[contrib.DataContentTypeField] = contentType
		if jsonbody.IsType(contentType) && utf8.Valid(m.Data) && json.Valid(m.Data) {
			delete(event, contrib.DataBase64Field)
			event[contrib.DataField] = json.RawMessage(m.Data)
		}
	}
	for name, value := range m.Metadata {
		if field, ok := strings.CutPrefix(name, "ce_"); ok {
			event[field] = value
		}
	}
	return json.Marshal(event)
}

// BaggageInPayload returns the W3C baggage of a CloudEvent that a rawPayload subscription gets as its data. The baggage
// is only needed to route the event to a "dapr run --join" session. So if the data does not contain the baggage key of
// such sessions, BaggageInPayload returns "" without parsing.
func BaggageInPayload(data []byte) string {
	if !bytes.Contains(data, []byte(joinapi.BaggageKey)) {
		return ""
	}
	return FieldOf(data, BaggageKey)
}
