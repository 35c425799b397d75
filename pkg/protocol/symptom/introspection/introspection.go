// Package introspection marks the requests with which a tool, such as the dashboard, only looks at an app's data. The
// sidecar leaves them out of the metrics of its components, which thus show the traffic of the app.
package introspection

import "context"

// Header marks a request to the API, with any value. Its failure causes no warning.
const Header = "Dapr-Introspection"

// TraceID is the trace of these requests. It is not sampled, and even the local trace store gets none of its spans.
const TraceID = "00000000000000000000000000000001"

type key struct{}

// Mark returns a context whose calls only look at data.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Marked reports whether ctx descends from a result of Mark.
func Marked(ctx context.Context) bool { return ctx.Value(key{}) != nil }
