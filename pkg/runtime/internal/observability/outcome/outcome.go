// Package outcome keeps the errors that are normal results of an API call from appearing as failures in traces.
package outcome

import (
	"context"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// MarkExpected says that the error with which the API call of ctx is about to end is no failure. It is for the errors
// by which an app learns whether something exists, such as the index that it creates at each start. The span keeps its
// status code.
func MarkExpected(ctx context.Context) {
	trace.SpanFromContext(ctx).SetStatus(codes.Ok, "") // the server's later status cannot replace this one
}
