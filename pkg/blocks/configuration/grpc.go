package configuration

import (
	"context"
	"strings"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: group, Server: rpc{block: b}, Names: []string{
		"GetConfiguration", "GetConfigurationAlpha1", "SubscribeConfiguration", "SubscribeConfigurationAlpha1",
		"UnsubscribeConfiguration", "UnsubscribeConfigurationAlpha1",
	}}
}

// rpc implements the configuration methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// GetConfiguration implements runtimev1.DaprServer.
func (r rpc) GetConfiguration(ctx context.Context, in *runtimev1.GetConfigurationRequest) (*runtimev1.GetConfigurationResponse, error) {
	items, err := r.block.Get(ctx, in.GetStoreName(), in.GetKeys(), in.GetMetadata())
	if err != nil {
		return nil, err
	}
	return &runtimev1.GetConfigurationResponse{Items: encode(items)}, nil
}

// GetConfigurationAlpha1 implements runtimev1.DaprServer.
func (r rpc) GetConfigurationAlpha1(ctx context.Context, in *runtimev1.GetConfigurationRequest) (*runtimev1.GetConfigurationResponse, error) {
	return r.GetConfiguration(ctx, in)
}

// SubscribeConfiguration implements runtimev1.DaprServer.
func (r rpc) SubscribeConfiguration(in *runtimev1.SubscribeConfigurationRequest, stream runtimev1.Dapr_SubscribeConfigurationServer) error {
	req := Request{Store: in.GetStoreName(), Keys: in.GetKeys(), Metadata: in.GetMetadata()}
	return r.block.Subscribe(stream.Context(), req, func(_ context.Context, id string, items Items) error {
		return stream.Send(&runtimev1.SubscribeConfigurationResponse{Id: id, Items: encode(items)})
	})
}

// SubscribeConfigurationAlpha1 implements runtimev1.DaprServer.
func (r rpc) SubscribeConfigurationAlpha1(in *runtimev1.SubscribeConfigurationRequest, stream runtimev1.Dapr_SubscribeConfigurationAlpha1Server) error {
	return r.SubscribeConfiguration(in, stream)
}

// UnsubscribeConfiguration implements runtimev1.DaprServer.
func (r rpc) UnsubscribeConfiguration(_ context.Context, in *runtimev1.UnsubscribeConfigurationRequest) (*runtimev1.UnsubscribeConfigurationResponse, error) {
	found, err := r.block.Unsubscribe(in.GetStoreName(), in.GetId())
	if err != nil {
		return nil, err
	}
	if !found {
		return &runtimev1.UnsubscribeConfigurationResponse{Message: valid(unknownID(in.GetId()))}, nil
	}
	return &runtimev1.UnsubscribeConfigurationResponse{Ok: true}, nil
}

// UnsubscribeConfigurationAlpha1 implements runtimev1.DaprServer.
func (r rpc) UnsubscribeConfigurationAlpha1(ctx context.Context, in *runtimev1.UnsubscribeConfigurationRequest) (*runtimev1.UnsubscribeConfigurationResponse, error) {
	return r.UnsubscribeConfiguration(ctx, in)
}

func encode(items Items) map[string]*commonv1.ConfigurationItem {
	if items == nil {
		return nil
	}
	out := make(map[string]*commonv1.ConfigurationItem, len(items))
	for key, item := range items {
		metadata := make(map[string]string, len(item.Metadata))
		for name, value := range item.Metadata {
			metadata[valid(name)] = valid(value)
		}
		out[valid(key)] = &commonv1.ConfigurationItem{Value: valid(item.Value), Version: valid(item.Version), Metadata: metadata}
	}
	return out
}

// valid replaces invalid UTF-8, which gRPC cannot send.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }
