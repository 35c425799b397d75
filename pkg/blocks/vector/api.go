package vector

import (
	"net/http"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// queryBody rejects every unknown field of the queries in a field, because it may be meant as a condition.
func queryBody(field string) retrieval.Body {
	return retrieval.Body{Rules: jsonbody.Rules{Needed: []string{field}, Guarded: true, Defaults: cosineWords}.With(field, jsonbody.Rules{
		Conditions: []string{"filter", "topK", "scoreThreshold", "metric", "byId"}, Needed: []string{"vector.values"}, Content: []string{"vector"}, Closed: []string{""},
	})}
}

var cosineWords = []string{"cosine"}

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	route := func(method, tail, name string, handler httpapi.HandlerFunc) httpapi.Route {
		return httpapi.Route{
			Methods: []string{method}, Path: "/v1.0-alpha1/vector/{store_name}/collections" + tail, Group: category, Version: "v1alpha1",
			MetricSegments: 4, MetricTail: tail, Name: name, Handler: handler,
		}
	}
	createBody := retrieval.NoBody
	createBody.Rules.Conditions, createBody.Rules.Defaults = []string{"metric"}, cosineWords
	writeBody := retrieval.WriteBody(b.rejections, "records", jsonbody.Rules{Needed: []string{"values"}, Content: []string{"metadata", "payload"}})
	return []httpapi.Route{
		route(http.MethodGet, "", "ListCollections", retrieval.Handler(retrieval.NoBody, b.ListCollections)),
		route(http.MethodPost, "/{collection}", "CreateCollection", retrieval.Handler(createBody, b.CreateCollection)),
		route(http.MethodGet, "/{collection}", "GetCollection", retrieval.Handler(retrieval.NoBody, b.GetCollection)),
		route(http.MethodDelete, "/{collection}", "DeleteCollection", retrieval.Handler(retrieval.NoBody, b.DeleteCollection)),
		route(http.MethodPost, "/{collection}/vectors", "UpsertVectors", retrieval.Handler(writeBody, b.Upsert)),
		route(http.MethodPost, "/{collection}/vectors/get", "GetVectors", retrieval.Handler(retrieval.GetBody, b.Get)),
		route(http.MethodPost, "/{collection}/vectors/list", "ListVectors", retrieval.Handler(retrieval.ListBody, b.list)),
		route(http.MethodPost, "/{collection}/vectors/delete", "DeleteVectors", retrieval.Handler(retrieval.DeleteBody(b.rejections), b.Delete)),
		route(http.MethodPost, "/{collection}/query", "QueryVectors", retrieval.Handler(queryBody("query"), b.Query)),
		route(http.MethodPost, "/{collection}/batch-query", "BatchQueryVectors", retrieval.Handler(queryBody("queries"), b.BatchQuery)),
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
		pb.Unary("ListVectorsAlpha1", b.list),
		pb.Unary("DeleteVectorsAlpha1", b.Delete),
		pb.Unary("QueryVectorsAlpha1", b.Query),
		pb.Unary("BatchQueryVectorsAlpha1", b.BatchQuery),
	}}
}
