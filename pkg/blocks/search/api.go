package search

import (
	"context"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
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
	request
}, Out any, Response interface {
	*Out
	proto.Message
}](name, method, path string, body retrieval.Body, call func(context.Context, In) (Response, error)) endpoint {
	return endpoint{
		route: httpapi.Route{
			Methods: []string{method}, Path: "/v1.0-alpha1/search/{store_name}/indexes" + path, Group: group, Version: "v1alpha1",
			MetricSegments: 3, Name: name, Handler: retrieval.Handler(body, call),
		},
		method: proto119.Unary(name+"Alpha1", func(ctx context.Context, in *T) (*Out, error) { return call(ctx, in) }),
	}
}

// queryBody rejects every unknown field of the query, because it may be meant as a condition.
var queryBody = retrieval.Body{Rules: jsonbody.Rules{Needed: []string{"query"}, Guarded: true, Defaults: []string{"asc", "ascending"}}.With("query", jsonbody.Rules{
	Conditions: []string{"filter", "text", "native", "searchFields", "topK", "continuationToken", "sort"}, Closed: []string{"", "sort"},
})}

func (b *Block) endpoints() []endpoint {
	const get, post = http.MethodGet, http.MethodPost
	writeBody := retrieval.WriteBody(b.rejections, "documents", jsonbody.Rules{Needed: []string{"content"}})
	return []endpoint{
		newEndpoint("CreateIndex", post, "/{index}", retrieval.NoBody, operation(b, (*store).createIndex)),
		newEndpoint("GetIndex", get, "/{index}", retrieval.NoBody, operation(b, (*store).getIndex)),
		newEndpoint("ListIndexes", get, "", retrieval.NoBody, operation(b, (*store).listIndexes)),
		newEndpoint("DeleteIndex", http.MethodDelete, "/{index}", retrieval.NoBody, operation(b, (*store).deleteIndex)),
		newEndpoint("IndexDocuments", post, "/{index}/documents", writeBody, b.indexDocuments),
		newEndpoint("GetDocuments", post, "/{index}/documents/get", retrieval.GetBody, operation(b, (*store).getDocuments)),
		newEndpoint("ListDocuments", post, "/{index}/documents/list", retrieval.ListBody, operation(b, (*store).listDocuments)),
		newEndpoint("DeleteDocuments", post, "/{index}/documents/delete", retrieval.DeleteBody(b.rejections), b.deleteDocuments),
		newEndpoint("Search", post, "/{index}/query", queryBody, operation(b, (*store).search)),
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
