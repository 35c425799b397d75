package state

import (
	"context"
	"encoding/json"
	"strings"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: group, Server: rpc{block: b}, Names: []string{
		"GetState", "GetBulkState", "SaveState", "QueryStateAlpha1", "DeleteState", "DeleteBulkState", "ExecuteStateTransaction",
	}}
}

// rpc implements the state methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// GetState implements the Dapr service.
func (r rpc) GetState(ctx context.Context, in *runtimev1.GetStateRequest) (*runtimev1.GetStateResponse, error) {
	item, err := r.block.Get(ctx, in.GetStoreName(), GetRequest{
		Key:         in.GetKey(),
		Consistency: consistency(in.GetConsistency()),
		Metadata:    in.GetMetadata(),
	})
	if err != nil {
		return nil, err
	}
	return &runtimev1.GetStateResponse{Data: item.Data, Etag: item.ETag, Metadata: item.Metadata}, nil
}

// GetBulkState implements the Dapr service.
func (r rpc) GetBulkState(ctx context.Context, in *runtimev1.GetBulkStateRequest) (*runtimev1.GetBulkStateResponse, error) {
	items, err := r.block.BulkGet(ctx, in.GetStoreName(), in.GetKeys(), int(in.GetParallelism()), in.GetMetadata())
	if err != nil {
		return nil, err
	}
	out := &runtimev1.GetBulkStateResponse{Items: make([]*runtimev1.BulkStateItem, len(items))}
	for i, item := range items {
		out.Items[i] = &runtimev1.BulkStateItem{Key: item.Key, Data: item.Data, Etag: item.ETag, Metadata: item.Metadata, Error: item.Err}
	}
	return out, nil
}

// SaveState implements the Dapr service.
func (r rpc) SaveState(ctx context.Context, in *runtimev1.SaveStateRequest) (*emptypb.Empty, error) {
	if err := r.block.SaveItems(ctx, in.GetStoreName(), in.GetStates()); err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, nil
}

// SaveItems is Save for the items of a gRPC message.
func (b *Block) SaveItems(ctx context.Context, store string, items []*commonv1.StateItem) error {
	requests := make([]SaveRequest, len(items))
	for i, item := range items {
		requests[i] = saveRequest(item)
	}
	return b.Save(ctx, store, requests)
}

// QueryStateAlpha1 implements the Dapr service.
func (r rpc) QueryStateAlpha1(ctx context.Context, in *runtimev1.QueryStateRequest) (*runtimev1.QueryStateResponse, error) {
	page, err := r.block.Query(ctx, in.GetStoreName(), []byte(in.GetQuery()), in.GetMetadata())
	if err != nil {
		return nil, err
	}
	out := &runtimev1.QueryStateResponse{Results: make([]*runtimev1.QueryStateItem, len(page.Items)), Token: page.Token, Metadata: page.Metadata}
	for i, item := range page.Items {
		out.Results[i] = &runtimev1.QueryStateItem{Key: item.Key, Data: item.Data, Etag: item.ETag, Error: item.Err}
	}
	return out, nil
}

// DeleteState implements the Dapr service.
func (r rpc) DeleteState(ctx context.Context, in *runtimev1.DeleteStateRequest) (*emptypb.Empty, error) {
	err := r.block.Delete(ctx, in.GetStoreName(), DeleteRequest{
		Key:       in.GetKey(),
		Condition: condition(in.GetEtag(), in.GetOptions(), in.GetMetadata()),
	})
	if err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, nil
}

// DeleteBulkState implements the Dapr service.
func (r rpc) DeleteBulkState(ctx context.Context, in *runtimev1.DeleteBulkStateRequest) (*emptypb.Empty, error) {
	requests := make([]DeleteRequest, len(in.GetStates()))
	for i, item := range in.GetStates() {
		requests[i] = DeleteRequest{Key: item.GetKey(), Condition: condition(item.GetEtag(), item.GetOptions(), item.GetMetadata())}
	}
	if err := r.block.DeleteBulk(ctx, in.GetStoreName(), requests); err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, nil
}

// ExecuteStateTransaction implements the Dapr service.
func (r rpc) ExecuteStateTransaction(ctx context.Context, in *runtimev1.ExecuteStateTransactionRequest) (*emptypb.Empty, error) {
	operations := make([]Operation, len(in.GetOperations()))
	for i, o := range in.GetOperations() {
		operations[i] = Operation{Type: o.GetOperationType(), SaveRequest: saveRequest(o.GetRequest())}
	}
	md, _ := metadata.FromIncomingContext(ctx)
	ctx = tracing.WithBaggage(tracing.NewContext(ctx, tracing.FromMetadata(md)), md["baggage"])
	if err := r.block.Transact(ctx, in.GetStoreName(), operations, in.GetMetadata()); err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, nil
}

func saveRequest(item *commonv1.StateItem) SaveRequest {
	return SaveRequest{
		Key:       item.GetKey(),
		Value:     item.GetValue(),
		JSON:      declaredJSON(item.GetMetadata()) && json.Valid(item.GetValue()),
		Condition: condition(item.GetEtag(), item.GetOptions(), item.GetMetadata()),
	}
}

// declaredJSON reports whether the metadata has the content type of JSON.
func declaredJSON(metadata map[string]string) bool {
	mediaType, _, _ := strings.Cut(metadata["contentType"], ";")
	return strings.EqualFold(strings.TrimSpace(mediaType), "application/json")
}

func condition(etag *commonv1.Etag, o *commonv1.StateOptions, metadata map[string]string) Condition {
	return Condition{
		ETag:        etag.GetValue(),
		Concurrency: concurrency(o.GetConcurrency()),
		Consistency: consistency(o.GetConsistency()),
		Metadata:    metadata,
	}
}

// consistency returns the option's name. The Block refuses the name of an unknown
// option.
func consistency(c commonv1.StateOptions_StateConsistency) string {
	switch c {
	case commonv1.StateOptions_CONSISTENCY_UNSPECIFIED:
		return ""
	case commonv1.StateOptions_CONSISTENCY_EVENTUAL:
		return "eventual"
	case commonv1.StateOptions_CONSISTENCY_STRONG:
		return "strong"
	}
	return c.String()
}

// concurrency returns the option's name, like consistency.
func concurrency(c commonv1.StateOptions_StateConcurrency) string {
	switch c {
	case commonv1.StateOptions_CONCURRENCY_UNSPECIFIED:
		return ""
	case commonv1.StateOptions_CONCURRENCY_FIRST_WRITE:
		return "first-write"
	case commonv1.StateOptions_CONCURRENCY_LAST_WRITE:
		return "last-write"
	}
	return c.String()
}
