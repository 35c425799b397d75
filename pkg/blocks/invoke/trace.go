package invoke

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// spanName is the name of the spans of a call in both sidecars.
func spanName(appID, method string) string {
	return "CallLocal/" + appID + "/" + strings.TrimPrefix(method, "/")
}

// describe names the span of the caller.
func describe(ctx context.Context, target, method string) {
	tracing.Describe(ctx, spanName(target, method),
		attribute.String("dapr.invoke_method", method), attribute.String("rpc.service", "ServiceInvocation"), attribute.String("net.peer.name", target))
}

// serveApp calls the app for another sidecar, in a span of the called app.
func (b *Block) serveApp(ctx context.Context, req *app.Request) (resp *app.Response, err error) {
	if !b.o.Tracer.On() {
		return b.invokeApp(ctx, req)
	}
	ctx, link, span := b.o.Tracer.Start(ctx, trace.SpanKindServer, spanName(b.o.AppID, req.Path), tracing.FromHeader(req.Header), attribute.String("dapr.invoke_method", req.Path))
	link.WriteHeader(req.Header)
	resp, err = b.invokeApp(ctx, req)
	switch {
	case err == nil && resp.IsHTTP():
		tracing.SetStatus(span, resp.Status)
	case err == nil:
		err = status.ErrorProto(&spb.Status{Code: int32(resp.Status), Message: resp.Message}) // nil if the code is OK
		defer func() { err = nil }()
	}
	tracing.End(span, err)
	return resp, err
}

// traceProxied starts the span of the called app for a proxied gRPC call, and writes its trace
// context into the metadata. Call end with the result.
func (b *Block) traceProxied(ctx context.Context, method string, md metadata.MD) (end func(error)) {
	_, link, span := b.o.Tracer.Start(ctx, trace.SpanKindServer, method, tracing.FromMetadata(md))
	link.WriteMetadata(md)
	return func(err error) { tracing.End(span, err) }
}
