// Package zipkin has the JSON format of version 2 of Zipkin's API. Sidecars send their spans in
// it, and the local service keeps and returns them in it.
package zipkin

// Span is one step of a trace, such as a call of another app.
type Span struct {
	// TraceID and ID are hexadecimal. All spans of a trace have the same TraceID.
	TraceID string `json:"traceId"`
	ID      string `json:"id"`
	// ParentID is the ID of the span that caused this one. The first span of a trace has none.
	ParentID string `json:"parentId,omitempty"`
	Name     string `json:"name,omitempty"`
	// Kind is CLIENT, SERVER, PRODUCER, CONSUMER or empty.
	Kind string `json:"kind,omitempty"`
	// Timestamp is the start in microseconds since 1970, and Duration is in microseconds.
	Timestamp int64 `json:"timestamp,omitempty"`
	Duration  int64 `json:"duration,omitempty"`
	// Shared means that the other side of the call has a span with the same ID.
	Shared         bool              `json:"shared,omitempty"`
	LocalEndpoint  *Endpoint         `json:"localEndpoint,omitempty"`
	RemoteEndpoint *Endpoint         `json:"remoteEndpoint,omitempty"`
	Annotations    []Annotation      `json:"annotations,omitempty"`
	Tags           map[string]string `json:"tags,omitempty"`
}

// Endpoint is one side of a call.
type Endpoint struct {
	ServiceName string `json:"serviceName,omitempty"`
	IPv4        string `json:"ipv4,omitempty"`
	IPv6        string `json:"ipv6,omitempty"`
	Port        int    `json:"port,omitempty"`
}

// Annotation is something that happened during a span.
type Annotation struct {
	Timestamp int64  `json:"timestamp"`
	Value     string `json:"value"`
}

// ErrorTag is the tag with the error of a failed span.
const ErrorTag = "error"

// NamespaceTag is the tag with the namespace of the self-hosted sidecar that made a span. The local trace store tells the
// traces of projects apart by it.
const NamespaceTag = "dapr.namespace"

// Service returns the name of the app that made the span.
func (s *Span) Service() string {
	if s.LocalEndpoint == nil {
		return ""
	}
	return s.LocalEndpoint.ServiceName
}
