package envelope

import (
	"cmp"
	"net/http"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// BatchHeader returns the headers for a bulk delivery to the app whose first event is e. They have the component's name
// and e's trace context, but not e's metadata.
func (e *CloudEvent) BatchHeader(pubsub string) http.Header {
	h := make(http.Header, 2*len(e.Message.Metadata)+5)
	app.SetHeader(h, "Pubsubname", pubsub)
	app.SetHeader(h, TraceParentKey, cmp.Or(e.Trace.Parent, noTrace))
	app.SetHeader(h, TraceStateKey, e.Trace.State)
	if e.Wildcard != "" {
		app.SetHeader(h, events.TopicKey, e.Topic)
		app.SetHeader(h, events.MetadataPrefix+events.TopicKey, e.Topic)
	}
	return h
}

// Header returns the headers for delivering this single event to the app: the component's name, the trace context, the
// baggage and the metadata. omitted names the metadata entries that could not be sent as headers.
func (e *CloudEvent) Header(pubsub string, raw bool, protocol app.Protocol) (h http.Header, omitted []string) {
	h = e.BatchHeader(pubsub)
	app.SetHeader(h, BaggageKey, e.Baggage)
	omitted = events.AddPrefixed(h, e.Metadata(), protocol)
	if raw && h.Get(contrib.TraceIDField) == "" {
		app.SetHeader(h, contrib.TraceIDField, e.Message.Metadata[TraceParentKey])
	}
	return h, omitted
}
