package binding

import (
	"context"
	"net/http"
	"strings"

	contrib "github.com/dapr/components-contrib/bindings"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: group, Server: rpc{block: b}, Names: []string{"InvokeBinding"}}
}

// rpc implements the binding methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// InvokeBinding implements runtimev1.DaprServer.
func (r rpc) InvokeBinding(ctx context.Context, in *runtimev1.InvokeBindingRequest) (*runtimev1.InvokeBindingResponse, error) {
	header := func(name string) string { return strings.Join(metadata.ValueFromIncomingContext(ctx, name), ",") }
	resp, err := r.block.Invoke(ctx, in.GetName(), contrib.InvokeRequest{
		Operation: contrib.OperationKind(in.GetOperation()), Data: in.GetData(), Metadata: withTrace(in.GetMetadata(), header),
	})
	out := &runtimev1.InvokeBindingResponse{}
	if resp != nil {
		out.Data, out.Metadata = resp.Data, forGRPC(resp.Metadata, resp.ContentType)
	}
	// After a success, the message has the metadata too. So a client that limits headers need not fail.
	if header, size := asHeader(out.Metadata); err != nil || size <= maxHeaderValue {
		_ = grpc.SetHeader(ctx, header) // fails only if the call has ended
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// asHeader returns the entries of a driver's metadata that can be headers, and their size as HTTP/2 counts it.
func asHeader(all map[string]string) (header metadata.MD, size int) {
	if len(all) == 0 {
		return nil, 0
	}
	h := make(http.Header, len(all))
	for name, value := range all {
		if len(value) <= maxHeaderValue {
			app.SetHeader(h, "metadata."+name, value)
		}
	}
	header = make(metadata.MD, len(h))
	for name, values := range h {
		header.Set(name, values...)
		size += len(name) + len(values[0]) + 32
	}
	return header, size
}

// forGRPC adds the content type, which may be nil, to metadata. It replaces invalid UTF-8, which gRPC cannot send.
func forGRPC(metadata map[string]string, declared *string) map[string]string {
	out := make(map[string]string, len(metadata))
	if declared != nil && *declared != "" {
		out[contentTypeKey] = strings.ToValidUTF8(*declared, "\uFFFD")
	}
	for name, value := range metadata {
		out[strings.ToValidUTF8(name, "\uFFFD")] = strings.ToValidUTF8(value, "\uFFFD")
	}
	return out
}
