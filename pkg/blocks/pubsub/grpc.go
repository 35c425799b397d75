package pubsub

import (
	"context"
	"maps"
	"strconv"
	"strings"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{
		Group: group, Groups: map[string]string{"SubscribeTopicEventsAlpha1": subscribeGroup}, ErrorCategory: errorCategory,
		Server: rpc{block: b}, Names: []string{"PublishEvent", "BulkPublishEvent", "BulkPublishEventAlpha1", "SubscribeTopicEventsAlpha1"},
	}
}

// rpc implements the pub/sub methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// PublishEvent implements the Dapr service.
func (r rpc) PublishEvent(ctx context.Context, in *runtimev1.PublishEventRequest) (*emptypb.Empty, error) {
	err := r.block.Publish(ctx, in.GetPubsubName(), in.GetTopic(), envelope.Event{
		Data: in.GetData(), ContentType: in.GetDataContentType(), Metadata: in.GetMetadata(), Trace: traceOfCall(ctx), Baggage: baggageOfCall(ctx),
	})
	if err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, nil
}

// BulkPublishEvent implements the Dapr service.
func (r rpc) BulkPublishEvent(ctx context.Context, in *runtimev1.BulkPublishRequest) (*runtimev1.BulkPublishResponse, error) {
	trace := traceOfCall(ctx)
	callBaggage := baggageOfCall(ctx)
	entries := make([]Entry, len(in.GetEntries()))
	for i, e := range in.GetEntries() {
		entries[i] = Entry{ID: e.GetEntryId(), Event: envelope.Event{
			Data: e.GetEvent(), ContentType: e.GetContentType(), Metadata: merge(in.GetMetadata(), e.GetMetadata()), Trace: trace, Baggage: callBaggage,
		}}
	}
	failed, err := r.block.BulkPublish(ctx, in.GetPubsubName(), in.GetTopic(), entries)
	if err != nil {
		return nil, err
	}
	out := new(runtimev1.BulkPublishResponse)
	for _, f := range failed {
		out.FailedEntries = append(out.FailedEntries, &runtimev1.BulkPublishResponseFailedEntry{EntryId: f.ID, Error: strings.ToValidUTF8(f.Err.Error(), "\uFFFD")})
	}
	return out, nil
}

// BulkPublishEventAlpha1 implements the Dapr service.
func (r rpc) BulkPublishEventAlpha1(ctx context.Context, in *runtimev1.BulkPublishRequest) (*runtimev1.BulkPublishResponse, error) {
	return r.BulkPublishEvent(ctx, in)
}

// merge returns the metadata of an entry in a bulk request. The entry's metadata overrides the request's metadata. The
// options for a delay count as one option: an entry with deliverAt, or one that cancels an event, does not inherit the
// request's deliverAfter.
func merge(request, event map[string]string) map[string]string {
	all := make(map[string]string, len(request)+len(event))
	maps.Copy(all, request)
	for name, value := range event {
		option := delayedevent.Option(name)
		cancels, _ := strconv.ParseBool(value) // delayedevent.Parse refuses a wrong value
		if isTime(name) || option == delayedevent.Cancel && cancels {
			maps.DeleteFunc(all, func(name, _ string) bool { return isTime(name) })
		}
	}
	maps.Copy(all, event)
	return all
}

func isTime(name string) bool {
	option := delayedevent.Option(name)
	return option == delayedevent.After || option == delayedevent.At
}

func baggageOfCall(ctx context.Context) string {
	return strings.Join(metadata.ValueFromIncomingContext(ctx, envelope.BaggageKey), ",")
}

// traceOfCall returns the trace context of a gRPC call.
func traceOfCall(ctx context.Context) envelope.Trace {
	first := func(name string) string {
		if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 {
			return values[0]
		}
		return ""
	}
	return envelope.Trace{Parent: first(envelope.TraceParentKey), State: first(envelope.TraceStateKey)}
}
