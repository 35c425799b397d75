package vector

import (
	"net/http"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	pb "github.com/hyperdapr/dapr/pkg/runtime/internal/api/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
)

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	route := func(method, tail, name string, handler httpapi.HandlerFunc) httpapi.Route {
		return httpapi.Route{
			Methods: []string{method}, Path: "/v1.0-alpha1/vector/{store_name}/collections" + tail, Group: category, Version: "v1alpha1",
			MetricSegments: 4, MetricTail: tail, Name: name, Handler: handler,
		}
	}
	return []httpapi.Route{
		route(http.MethodGet, "", "ListCollections", storeapi.Handler(b.ListCollections)),
		route(http.MethodPost, "/{collection}", "CreateCollection", storeapi.Handler(b.CreateCollection)),
		route(http.MethodGet, "/{collection}", "GetCollection", storeapi.Handler(b.GetCollection)),
		route(http.MethodDelete, "/{collection}", "DeleteCollection", storeapi.Handler(b.DeleteCollection)),
		route(http.MethodPost, "/{collection}/vectors", "UpsertVectors", storeapi.Handler(b.Upsert)),
		route(http.MethodPost, "/{collection}/vectors/get", "GetVectors", storeapi.Handler(b.Get)),
		route(http.MethodPost, "/{collection}/vectors/delete", "DeleteVectors", storeapi.Handler(b.Delete)),
		route(http.MethodPost, "/{collection}/query", "QueryVectors", storeapi.Handler(b.Query)),
		route(http.MethodPost, "/{collection}/batch-query", "BatchQueryVectors", storeapi.Handler(b.BatchQuery)),
	}
}

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: category, Added: []grpc.MethodDesc{
		pb.Unary("CreateCollectionAlpha1", b.CreateCollection),
		pb.Unary("GetCollectionAlpha1", b.GetCollection),
		pb.Unary("ListCollectionsAlpha1", b.ListCollections),
		pb.Unary("DeleteCollectionAlpha1", b.DeleteCollection),
		pb.Unary("UpsertVectorsAlpha1", b.Upsert),
		pb.Unary("GetVectorsAlpha1", b.Get),
		pb.Unary("DeleteVectorsAlpha1", b.Delete),
		pb.Unary("QueryVectorsAlpha1", b.Query),
		pb.Unary("BatchQueryVectorsAlpha1", b.BatchQuery),
	}}
}
