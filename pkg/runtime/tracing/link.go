package tracing

import (
	"context"
	"encoding/hex"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"
)

// Link is a W3C trace context: the values of the headers traceparent and tracestate. It links
// the spans of a caller and of the called side. It is a carrier of OpenTelemetry's propagators.
type Link struct{ Parent, State string }

// The names of the trace context in the header of a request and in gRPC metadata.
const (
	parentHeader, stateHeader = "Traceparent", "Tracestate"
	parentKey, stateKey       = "traceparent", "tracestate"
	// binaryKey has the same content as traceparent, for apps that use OpenCensus.
	binaryKey = "grpc-trace-bin"
)

// Get returns the value of a header.
func (l *Link) Get(name string) string {
	switch name {
	case parentKey:
		return l.Parent
	case stateKey:
		return l.State
	}
	return ""
}

// Set changes the value of a header.
func (l *Link) Set(name, value string) {
	switch name {
	case parentKey:
		l.Parent = value
	case stateKey:
		l.State = value
	}
}

// Keys returns the names of the headers.
func (l *Link) Keys() []string { return []string{parentKey, stateKey} }

// Valid reports whether Parent is well-formed, and has the IDs of a trace and a span.
func (l Link) Valid() bool { return Link{Parent: l.Parent}.context().IsValid() }

// context returns the IDs of the caller's span, or none if the Link is not valid.
func (l Link) context() trace.SpanContext {
	if l.Parent == "" {
		return trace.SpanContext{}
	}
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), &l))
}

// newLink returns what the called side gets about a span.
func newLink(c trace.SpanContext) Link {
	return Link{newParent(c.TraceID(), c.SpanID(), c.TraceFlags()), c.TraceState().String()}
}

// newParent returns a traceparent.
func newParent(traceID trace.TraceID, id trace.SpanID, flags trace.TraceFlags) string {
	text := make([]byte, 0, 55)
	text = hex.AppendEncode(append(text, "00-"...), traceID[:])
	text = hex.AppendEncode(append(text, '-'), id[:])
	text = hex.AppendEncode(append(text, '-'), []byte{byte(flags)})
	return string(text)
}

// FromHeader reads the trace context of a request. It combines several fields tracestate.
func FromHeader(h http.Header) Link {
	return Link{h.Get(parentHeader), strings.Join(h[stateHeader], ",")}
}

// WriteHeader replaces the trace context of a request. An empty one changes nothing.
func (l Link) WriteHeader(h http.Header) {
	if l.Parent == "" {
		return
	}
	h[parentHeader] = []string{l.Parent}
	delete(h, stateHeader)
	if l.State != "" {
		h[stateHeader] = []string{l.State}
	}
}

// FromMetadata reads the trace context of a gRPC call.
func FromMetadata(md metadata.MD) Link {
	first := func(key string) string {
		if values := md[key]; len(values) > 0 {
			return values[0]
		}
		return ""
	}
	l := Link{first(parentKey), strings.Join(md[stateKey], ",")}
	if b := first(binaryKey); l.Parent == "" && len(b) == 29 && b[0] == 0 {
		l.Parent = newParent(trace.TraceID([]byte(b[2:18])), trace.SpanID([]byte(b[19:27])), trace.TraceFlags(b[28]))
	}
	return l
}

type contextKey struct{}

// NewContext returns a context with the trace context of a request, for code that does not see the request.
func NewContext(ctx context.Context, l Link) context.Context {
	return context.WithValue(ctx, contextKey{}, l)
}

// FromContext reads the trace context that NewContext has added.
func FromContext(ctx context.Context) Link {
	l, _ := ctx.Value(contextKey{}).(Link)
	return l
}

// WriteMetadata replaces the trace context of a gRPC call. An empty one changes nothing.
func (l Link) WriteMetadata(md metadata.MD) {
	if l.Parent == "" {
		return
	}
	md[parentKey] = []string{l.Parent}
	delete(md, stateKey)
	if l.State != "" {
		md[stateKey] = []string{l.State}
	}
	l.AddBinary(md)
}

// AddBinary adds the binary form to the metadata of a call, if there is a trace.
func (l Link) AddBinary(md metadata.MD) {
	if b := l.binary(); b != "" {
		md[binaryKey] = []string{b}
	}
}

// binary converts a Parent such as 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01. It
// returns "" if there is no trace.
func (l Link) binary() string {
	parts := strings.Split(l.Parent, "-")
	if len(parts) < 4 || len(parts[1]) != 32 || len(parts[2]) != 16 || len(parts[3]) != 2 || strings.Trim(parts[1], "0") == "" {
		return ""
	}
	ids, err := hex.DecodeString(parts[1] + parts[2] + parts[3])
	if err != nil {
		return ""
	}
	// The version, then each field after its number.
	return "\x00\x00" + string(ids[:16]) + "\x01" + string(ids[16:24]) + "\x02" + string(ids[24:])
}
