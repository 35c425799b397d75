// Package envelope converts between the forms of an event: what an app publishes, the CloudEvent or raw payload that a
// broker stores, and the headers and gRPC messages that a subscriber gets. The package does no I/O.
package envelope

// Event is what an app publishes.
type Event struct {
	Data []byte
	// ContentType is the media type of Data, and defaults to text/plain. It is application/cloudevents+json if Data is
	// already a CloudEvent.
	ContentType string
	// Metadata has options, such as rawPayload and ttlInSeconds. It is also passed to the
	// driver.
	Metadata map[string]string
	// Trace is the trace context of the publisher.
	Trace Trace
	// Baggage is the publisher's W3C baggage, or empty.
	Baggage string
}

// Trace is a W3C trace context.
type Trace struct{ Parent, State string }

// These keys name the W3C trace context and baggage in HTTP headers, in message metadata and in CloudEvents.
const (
	TraceParentKey = "traceparent"
	TraceStateKey  = "tracestate"
	BaggageKey     = "baggage"
)

// ContextHeaders are the metadata of a raw payload that continue the publisher's trace. Drivers whose broker has
// headers carry at least these names.
var ContextHeaders = []string{TraceParentKey, TraceStateKey, BaggageKey}

// noTrace is the all-zero traceparent that Dapr puts into an event whose publisher has no trace context.
const noTrace = "00-00000000000000000000000000000000-0000000000000000-00"

// ContentType is the content type of a CloudEvent.
const ContentType = "application/cloudevents+json"

// OctetStream is the content type of a raw payload.
const OctetStream = "application/octet-stream"
