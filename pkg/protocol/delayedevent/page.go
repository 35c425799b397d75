package delayedevent

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// maxPageBytes is the size of data after which a page ends.
const maxPageBytes = 8 << 20

// Page returns at most limit events of a topic, the earliest first. A key that is not empty selects one event.
func (s Store) Page(ctx context.Context, pubsub, topic, key string, limit int) (page topicapi.DelayedPage, err error) {
	page.Events = []topicapi.DelayedEvent{}
	size := 0
	page.Total, err = s.visit(ctx, pubsub, topic, key, limit, func(e *Event) bool {
		page.Events = append(page.Events, e.describe())
		size += len(e.Data)
		return size < maxPageBytes
	})
	return page, err
}

func (e *Event) describe() topicapi.DelayedEvent {
	var envelope struct {
		SpecVersion, ID, Source, Type, TraceParent, DataContentType string
		Data                                                        json.RawMessage
		Binary                                                      []byte `json:"data_base64"`
	}
	d := topicapi.DelayedEvent{Key: e.Key, Due: e.Due, ContentType: e.ContentType}
	_ = json.Unmarshal(e.Data, &envelope) // a raw payload can be anything
	switch {
	case envelope.SpecVersion != "":
		d.ID, d.Source, d.Type, d.ContentType = envelope.ID, envelope.Source, envelope.Type, envelope.DataContentType
		d.Data, d.Binary = envelope.Data, envelope.Binary
	case !utf8.Valid(e.Data):
		d.Binary = e.Data
	case json.Valid(e.Data):
		d.Data = e.Data
	default:
		d.Data, _ = json.Marshal(string(e.Data)) // a string cannot fail
	}
	if parts := strings.Split(cmp.Or(envelope.TraceParent, e.Metadata["traceparent"]), "-"); len(parts) >= 4 && strings.Trim(parts[1], "0") != "" {
		d.TraceID = parts[1]
	}
	return d
}
