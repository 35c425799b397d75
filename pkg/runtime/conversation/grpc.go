package conversation

import (
	"cmp"
	"context"
	"net/http"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/proto119"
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
	more := new(proto119.ConversationRequestAlpha2)
	if err := cmp.Or(proto119.Read(in, more), refuseAdded(more)); err != nil {
		return nil, err
	}
	return r.block.Converse(ctx, in)
}

// refuseAdded refuses the fields of Dapr 1.19 that the interface of the drivers cannot carry. Ignoring a limit would
// cost the caller money.
func refuseAdded(in *proto119.ConversationRequestAlpha2) error {
	if in.GetMaxTokens() == 0 {
		return nil
	}
	return apierror.New(codeInvalid, http.StatusNotImplemented, codes.Unimplemented,
		"this sidecar does not implement max_tokens in a request: set maxTokens in the metadata of the conversation component")
}
