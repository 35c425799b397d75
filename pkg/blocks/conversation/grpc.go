package conversation

import (
	"context"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: group, Server: rpc{block: b}, Names: []string{"ConverseAlpha1", "ConverseAlpha2"}}
}

// rpc implements the conversation methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// ConverseAlpha1 implements runtimev1.DaprServer.
func (r rpc) ConverseAlpha1(ctx context.Context, in *runtimev1.ConversationRequest) (*runtimev1.ConversationResponse, error) {
	return r.block.ConverseText(ctx, in)
}

// ConverseAlpha2 implements runtimev1.DaprServer.
func (r rpc) ConverseAlpha2(ctx context.Context, in *runtimev1.ConversationRequestAlpha2) (*runtimev1.ConversationResponseAlpha2, error) {
	return r.block.Converse(ctx, in)
}
