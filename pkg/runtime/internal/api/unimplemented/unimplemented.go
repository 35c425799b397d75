// Package unimplemented stands in for the building blocks of Dapr that the sidecar does not have. Without it, their
// requests would count as calls of another app, and fail with a message about a missing app id.
package unimplemented

import (
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// Block answers every request of one building block with Unimplemented, or 501 over HTTP.
type Block struct {
	group   string // in paths and in the API lists
	title   string
	instead string   // what a user can do
	methods []string // without the suffix "Alpha1"
}

var (
	_ block.HTTP = Block{}
	_ block.GRPC = Block{}
)

// The alpha blocks of Dapr 1.19.
var (
	Vector = Block{"vector", "vector", "use the client of your vector database", []string{
		"CreateCollection", "GetCollection", "ListCollections", "DeleteCollection", "UpsertVectors", "GetVectors", "DeleteVectors", "QueryVectors", "BatchQueryVectors",
	}}
)

func (b Block) refusal() error {
	return apierror.New("ERR_API_UNIMPLEMENTED", http.StatusNotImplemented, codes.Unimplemented,
		"this sidecar does not implement the %s building block, an alpha API of Dapr 1.19: %s", b.title, b.instead)
}

// Routes implements block.HTTP.
func (b Block) Routes() []httpapi.Route {
	return []httpapi.Route{{
		Path: "/v1.0-alpha1/" + b.group + "/{rest...}", Group: b.group, Version: "v1alpha1", MetricSegments: 2, Name: "Unimplemented", YieldsToApp: true,
		Handler: func(http.ResponseWriter, *http.Request) error { return b.refusal() },
	}}
}

// Methods implements block.GRPC. All are declared as streams, whose handlers need not know the request.
func (b Block) Methods() grpcapi.Methods {
	m := grpcapi.Methods{Group: b.group}
	for _, name := range b.methods {
		m.AddedStreams = append(m.AddedStreams, grpc.StreamDesc{
			StreamName: name + "Alpha1", ClientStreams: true, ServerStreams: true, Handler: func(any, grpc.ServerStream) error { return b.refusal() },
		})
	}
	return m
}
