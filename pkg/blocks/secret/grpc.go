package secret

import (
	"context"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: group, ErrorCategory: errorCategory, Server: rpc{block: b}, Names: []string{"GetSecret", "GetBulkSecret"}}
}

// rpc implements the secret methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// GetSecret implements runtimev1.DaprServer.
func (r rpc) GetSecret(ctx context.Context, in *runtimev1.GetSecretRequest) (*runtimev1.GetSecretResponse, error) {
	values, err := r.block.Get(ctx, in.GetStoreName(), in.GetKey(), in.GetMetadata())
	if err != nil {
		return nil, err
	}
	return &runtimev1.GetSecretResponse{Data: values}, nil
}

// GetBulkSecret implements runtimev1.DaprServer.
func (r rpc) GetBulkSecret(ctx context.Context, in *runtimev1.GetBulkSecretRequest) (*runtimev1.GetBulkSecretResponse, error) {
	secrets, err := r.block.BulkGet(ctx, in.GetStoreName(), in.GetMetadata())
	if err != nil {
		return nil, err
	}
	data := make(map[string]*runtimev1.SecretResponse, len(secrets))
	for name, values := range secrets {
		data[name] = &runtimev1.SecretResponse{Secrets: values}
	}
	return &runtimev1.GetBulkSecretResponse{Data: data}, nil
}
