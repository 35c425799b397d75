// Package metadata is the part of the API that responds with what the sidecar is and what it has loaded.
package metadata

import (
	"context"
	"maps"
	"net/http"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// Block serves the metadata API. gRPC sends the message of the protocol, HTTP the same as JSON.
type Block struct {
	describe func() *runtimev1.GetMetadataResponse
	extended *Extended
}

var (
	_ block.HTTP = (*Block)(nil)
	_ block.GRPC = (*Block)(nil)
)

// New returns the block. describe returns a new message for each request, to which the block adds the
// versions and the extended metadata.
func New(describe func() *runtimev1.GetMetadataResponse, extended *Extended) *Block {
	return &Block{describe: describe, extended: extended}
}

func (m *Block) get() *runtimev1.GetMetadataResponse {
	res := m.describe()
	all := m.extended.all()
	maps.Copy(all, res.GetExtendedMetadata()) // callers cannot replace what a block says
	res.ExtendedMetadata = all
	res.RuntimeVersion = capability.DaprRelease
	res.ExtendedMetadata["daprRuntimeVersion"] = capability.DaprRelease
	res.ExtendedMetadata["implementationVersion"] = version.Version()
	return res
}

// Routes returns the HTTP operations.
func (m *Block) Routes() []httpapi.Route {
	return []httpapi.Route{
		{Methods: []string{http.MethodGet}, Path: "/v1.0/metadata", Group: "metadata", ErrorCategory: "common", Version: "v1", Name: "GetMetadata", Handler: m.getMetadata, Public: true},
		{Methods: []string{http.MethodPut}, Path: "/v1.0/metadata/{key}", Group: "metadata", ErrorCategory: "common", Version: "v1", Name: "PutMetadata", Handler: m.putMetadata},
		{Methods: []string{http.MethodPut}, Path: "/v1.0/metadata/{key...}", Group: "metadata", ErrorCategory: "common", Version: "v1", Name: "PutMetadata", Handler: m.putMetadata},
	}
}

func (m *Block) getMetadata(w http.ResponseWriter, _ *http.Request) error {
	response, err := marshal(m.get())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, response)
}

func (m *Block) putMetadata(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	if err := m.extended.set(httpapi.Param(r, "key"), string(body)); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

// Methods returns the gRPC operations.
func (m *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: "metadata", ErrorCategory: "common", Server: metadataRPC{m: m}, Names: []string{"GetMetadata", "SetMetadata"}}
}

type metadataRPC struct {
	runtimev1.UnimplementedDaprServer
	m *Block
}

// GetMetadata implements runtimev1.DaprServer.
func (r metadataRPC) GetMetadata(context.Context, *runtimev1.GetMetadataRequest) (*runtimev1.GetMetadataResponse, error) {
	return r.m.get(), nil
}

// SetMetadata implements runtimev1.DaprServer.
func (r metadataRPC) SetMetadata(_ context.Context, req *runtimev1.SetMetadataRequest) (*emptypb.Empty, error) {
	if err := r.m.extended.set(req.GetKey(), req.GetValue()); err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, nil
}
