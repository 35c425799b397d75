package symptom

import "context"

// This file marks the requests with which a tool, such as the dashboard, only looks at an app's data. The
// sidecar leaves them out of the metrics of its components, which thus show the traffic of the app.

// IntrospectionHeader marks a request to the API, with any value. Its failure causes no warning.
const IntrospectionHeader = "Dapr-Introspection"

// IntrospectionTraceID is the trace of these requests. It is not sampled, and even the local trace store gets none of its spans.
const IntrospectionTraceID = "00000000000000000000000000000001"

type key struct{}

// MarkIntrospection returns a context whose calls only look at data.
func MarkIntrospection(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, true)
}

// IsIntrospection reports whether ctx descends from a result of MarkIntrospection.
func IsIntrospection(ctx context.Context) bool { return ctx.Value(key{}) != nil }
