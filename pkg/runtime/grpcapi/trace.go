package grpcapi

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	oteltrace "go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// trace starts the span of a call. The handler finds the span's trace context in the metadata of
// the call and passes it on. Call end with the result.
func trace(ctx context.Context, t *tracing.Tracer, method string) (traced context.Context, end func(error)) {
	if t == nil {
		return ctx, noTrace
	}
	md, _ := metadata.FromIncomingContext(ctx) // a copy
	if md == nil {
		md = metadata.MD{}
	}
	if clean := tracing.CleanBaggage(md["baggage"]); clean != "" {
		md["baggage"] = []string{clean}
	} else {
		delete(md, "baggage")
	}
	ctx, link, span := t.Start(ctx, oteltrace.SpanKindClient, method, tracing.FromMetadata(md))
	link.WriteMetadata(md)
	return metadata.NewIncomingContext(ctx, md), func(err error) {
		if span.IsRecording() {
			span.SetAttributes(
				attribute.String("dapr.api", method), attribute.String("dapr.protocol", "grpc"), attribute.Int("dapr.status_code", int(status.Code(err))),
			)
		}
		if err != nil {
			diagnostics.MarkFailed(span, err.Error())
		}
		span.End()
	}
}

func noTrace(error) {}

// returnTrace adds the trace context and the baggage to the response of a unary call whose span is recorded. Streams have
// none: they send their header before they end.
func returnTrace(traced context.Context) {
	if !oteltrace.SpanFromContext(traced).IsRecording() {
		return
	}
	header := make(metadata.MD, 4)
	for _, name := range []string{"traceparent", "tracestate", "grpc-trace-bin", "baggage"} {
		// Many clients take only 8 KiB of headers.
		if values := metadata.ValueFromIncomingContext(traced, name); len(values) > 0 && len(values[0]) <= maxReturned {
			header[name] = values
		}
	}
	_ = grpc.SetHeader(traced, header) // fails only if the call has ended
}

// maxReturned is the size limit of baggage and of tracestate in a response, in bytes.
const maxReturned = 2 << 10
