package search

import (
	"context"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
)

// group names the block in component types, metrics and the Configuration's spec.api.
const group = "search"

// endpoint is one operation in both APIs.
type endpoint struct {
	route  httpapi.Route
	method grpc.MethodDesc
}

func newEndpoint[T any, In interface {
	*T
	proto.Message
	request
}, Out any, Response interface {
	*Out
	proto.Message
}](b *Block, name, method, path string, serve func(*store, context.Context, In) (Response, error)) endpoint {
	call := operation(b, serve)
	return endpoint{
		route: httpapi.Route{
			Methods: []string{method}, Path: "/v1.0-alpha1/search/{store_name}/indexes" + path, Group: group, Version: "v1alpha1",
			MetricSegments: 3, Name: name, Handler: storeapi.Handler(call),
		},
		method: proto119.Unary(name+"Alpha1", func(ctx context.Context, in *T) (*Out, error) { return call(ctx, in) }),
	}
}

func (b *Block) endpoints() []endpoint {
	return []endpoint{
		newEndpoint(b, "CreateIndex", http.MethodPost, "/{index}", (*store).createIndex),
		newEndpoint(b, "GetIndex", http.MethodGet, "/{index}", (*store).getIndex),
		newEndpoint(b, "ListIndexes", http.MethodGet, "", (*store).listIndexes),
		newEndpoint(b, "DeleteIndex", http.MethodDelete, "/{index}", (*store).deleteIndex),
		newEndpoint(b, "IndexDocuments", http.MethodPost, "/{index}/documents", (*store).indexDocuments),
		newEndpoint(b, "GetDocuments", http.MethodPost, "/{index}/documents/get", (*store).getDocuments),
		newEndpoint(b, "DeleteDocuments", http.MethodPost, "/{index}/documents/delete", (*store).deleteDocuments),
		newEndpoint(b, "Search", http.MethodPost, "/{index}/query", (*store).search),
	}
}

// Routes returns the HTTP operations.
func (b *Block) Routes() (routes []httpapi.Route) {
	for _, e := range b.endpoints() {
		routes = append(routes, e.route)
	}
	return routes
}

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	m := grpcapi.Methods{Group: group}
	for _, e := range b.endpoints() {
		m.Added = append(m.Added, e.method)
	}
	return m
}
