package pubsub

import (
	"context"
	"errors"
	"io"
	"sync"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// SubscribeTopicEventsAlpha1 implements the Dapr service.
func (r rpc) SubscribeTopicEventsAlpha1(stream runtimev1.Dapr_SubscribeTopicEventsAlpha1Server) error {
	first, err := r.block.receiveFirst(stream)
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return err
	}
	s, err := r.block.streamSubscription(first.GetInitialRequest())
	if err != nil {
		return err
	}
	return r.block.serve(stream, s)
}

var errShuttingDown = status.Error(codes.Unavailable, "the sidecar is shutting down")

// receiveFirst receives the first message of a stream.
func (b *Block) receiveFirst(stream runtimev1.Dapr_SubscribeTopicEventsAlpha1Server) (*runtimev1.SubscribeTopicEventsRequestAlpha1, error) {
	var in *runtimev1.SubscribeTopicEventsRequestAlpha1
	received := make(chan error, 1)
	go func() {
		var err error
		in, err = stream.Recv() // Recv returns at the latest when the gRPC method has returned
		received <- err
	}()
	select {
	case err := <-received:
		return in, err
	case <-b.shutdown.Done():
		return nil, errShuttingDown
	}
}

// streamSubscription returns the subscription that the client wants, if it may have it.
func (b *Block) streamSubscription(in *runtimev1.SubscribeTopicEventsRequestInitialAlpha1) (*subscription.Subscription, error) {
	switch {
	case in == nil:
		return nil, status.Error(codes.InvalidArgument, "the first message must be the initial request")
	case in.GetPubsubName() == "":
		return nil, status.Error(codes.InvalidArgument, "pubsubName is required")
	case in.GetTopic() == "":
		return nil, status.Error(codes.InvalidArgument, "topic is required")
	}
	s, err := subscription.New(resource.SubscriptionSpec{
		PubsubName: in.GetPubsubName(), Topic: in.GetTopic(), Metadata: in.GetMetadata(), DeadLetterTopic: in.GetDeadLetterTopic(),
		Routes: resource.Routes{Default: "/"},
	}, subscription.Streaming)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	open, err := b.open(s.PubsubName)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	if err := subscription.CheckNames(open.Component, s); err != nil {
		return nil, errTopic(s.PubsubName, s.Topic, err)
	}
	if err := subscription.CheckBroadcast(open.Component, s); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if refusal := subscription.Refusal(open.Component, s); refusal != "" {
		return nil, status.Error(codes.PermissionDenied, "not subscribed to topic "+s.Topic+": "+refusal)
	}
	return s, nil
}

// serve sends events until the client or the sidecar ends the stream.
func (b *Block) serve(server runtimev1.Dapr_SubscribeTopicEventsAlpha1Server, s *subscription.Subscription) error {
	ctx, stop := context.WithCancelCause(server.Context())
	defer stop(nil)
	stream := delivery.NewStream(server, ctx.Done())
	go func() {
		err := stream.Read() // Read returns at the latest when the gRPC method has returned
		stop(err)
	}()

	// A shutdown ends only the subscription, so that the client can still acknowledge the events that it has.
	receiving, stopReceiving := context.WithCancel(ctx)
	defer stopReceiving()
	stopWatching := context.AfterFunc(b.shutdown, stopReceiving)
	defer stopWatching()
	removeSubscription := b.subscriptions.AddStreaming(s)
	defer removeSubscription()
	defer b.delivery.EndStream(s)
	b.warnOfStream(s)
	start := sync.OnceFunc(func() {
		if err := stream.Start(); err != nil {
			stop(err)
		}
	})
	tried := func(err error) {
		if err == nil {
			start()
			return
		}
		// After the first success, the consumer subscribes again without telling the client.
		if !stream.HasStarted() && !errors.Is(err, context.Canceled) {
			stop(status.Errorf(codes.Internal, "cannot subscribe to topic %s: %v", s.Topic, err))
		}
	}
	b.outsidePauses(receiving, start, func(receiving context.Context) {
		b.brokers.Follow(receiving, func(receiving context.Context, name string, br *broker.Broker) {
			if name != s.PubsubName {
				return
			}
			c := b.delivery.NewConsumer(br, s, stream.Deliver)
			c.Run(receiving, tried)
		})
	})
	if err := context.Cause(ctx); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if b.shutdown.Err() != nil {
		return errShuttingDown
	}
	return nil
}

// outsidePauses runs receive until ctx ends. A pause ends the context of receive, so that other replicas get the
// events. Then outsidePauses calls paused, and begins again after the pause.
func (b *Block) outsidePauses(ctx context.Context, paused func(), receive func(context.Context)) {
	if b.o.WaitPaused == nil {
		receive(ctx)
		return
	}
	for ctx.Err() == nil {
		active, pause := context.WithCancel(ctx)
		go func() {
			defer pause()
			_ = b.o.WaitPaused(ctx, true) // the wait fails only if ctx ends
		}()
		receive(active)
		if ctx.Err() == nil {
			paused()
			_ = b.o.WaitPaused(ctx, false) // the loop checks ctx
		}
	}
}
