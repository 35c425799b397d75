package pubsub

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// eventStream is a client that receives the events of one topic over a gRPC stream. The
// client need not be the app of the sidecar.
type eventStream struct {
	runtimev1.Dapr_SubscribeTopicEventsAlpha1Server
	ended   <-chan struct{} // closed when the client gets no more events
	started chan struct{}   // closed when the client knows that it is subscribed
	sending sync.Mutex

	mu sync.Mutex
	// waiting has the events that the client has not acknowledged, by ID.
	waiting map[string]*pendingAck
}

// pendingAck is an event that was sent to the client.
type pendingAck struct {
	response chan error
	done     chan struct{}
}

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
	client := &eventStream{Dapr_SubscribeTopicEventsAlpha1Server: stream, started: make(chan struct{}), waiting: make(map[string]*pendingAck)}
	return r.block.serve(client, s)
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
func (b *Block) streamSubscription(in *runtimev1.SubscribeTopicEventsRequestInitialAlpha1) (*subscription, error) {
	switch {
	case in == nil:
		return nil, status.Error(codes.InvalidArgument, "the first message must be the initial request")
	case in.GetPubsubName() == "":
		return nil, status.Error(codes.InvalidArgument, "pubsubName is required")
	case in.GetTopic() == "":
		return nil, status.Error(codes.InvalidArgument, "topic is required")
	}
	s, err := newSubscription(resource.SubscriptionSpec{
		PubsubName: in.GetPubsubName(), Topic: in.GetTopic(), Metadata: in.GetMetadata(), DeadLetterTopic: in.GetDeadLetterTopic(),
		Routes: resource.Routes{Default: "/"},
	}, streamingType)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	open, err := b.open(s.PubsubName)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	if err := open.Component.checkNames(s); err != nil {
		return nil, errTopic(s.PubsubName, s.Topic, err)
	}
	if refusal := b.refusal(open.Component, s); refusal != "" {
		return nil, status.Error(codes.PermissionDenied, "not subscribed to topic "+s.Topic+": "+refusal)
	}
	return s, nil
}

// serve sends events until the client or the sidecar ends the stream.
func (b *Block) serve(stream *eventStream, s *subscription) error {
	ctx, stop := context.WithCancelCause(stream.Context())
	defer stop(nil)
	stream.ended = ctx.Done()
	go func() {
		err := stream.read() // it returns at the latest when the gRPC method has returned
		stop(err)
	}()

	// A shutdown ends only the subscription, so that the client can still acknowledge the events that it has.
	receiving, stopReceiving := context.WithCancel(ctx)
	defer stopReceiving()
	stopWatching := context.AfterFunc(b.shutdown, stopReceiving)
	defer stopWatching()
	removeSubscription := b.subscriptions.addStreaming(s)
	defer removeSubscription()
	start := sync.OnceFunc(func() {
		if err := stream.start(); err != nil {
			stop(err)
		}
	})
	tried := func(err error) {
		if err == nil {
			start()
			return
		}
		// After the first success, the consumer subscribes again without telling the client.
		if !isClosed(stream.started) && !errors.Is(err, context.Canceled) {
			stop(status.Errorf(codes.Internal, "cannot subscribe to topic %s: %v", s.Topic, err))
		}
	}
	b.outsidePauses(receiving, start, func(receiving context.Context) {
		b.brokers.Follow(receiving, func(receiving context.Context, name string, br *broker) {
			if name != s.PubsubName {
				return
			}
			c := b.newConsumer(br, s, stream.send)
			c.run(receiving, tried)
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
			_ = b.o.WaitPaused(ctx, true) // it fails only if ctx ends
		}()
		receive(active)
		if ctx.Err() == nil {
			paused()
			_ = b.o.WaitPaused(ctx, false) // the loop checks ctx
		}
	}
}

// start tells the client that it is subscribed.
func (s *eventStream) start() error {
	defer close(s.started)
	return s.Send(&runtimev1.SubscribeTopicEventsResponseAlpha1{
		SubscribeTopicEventsResponseType: &runtimev1.SubscribeTopicEventsResponseAlpha1_InitialResponse{
			InitialResponse: new(runtimev1.SubscribeTopicEventsResponseInitialAlpha1),
		},
	})
}

// errStreamEnded means that the client left without a response.
var errStreamEnded = fmt.Errorf("%w: the stream has ended", errAppUnavailable)

// errUnanswered is an errStreamEnded after the event was sent.
var errUnanswered = fmt.Errorf("%w", errStreamEnded)

// send implements sender.
func (s *eventStream) send(ctx context.Context, sub *subscription, path string, e *cloudEvent) error {
	event := e.streamedRequest(sub, path)
	sent, err := s.register(ctx, event.GetId())
	if err != nil {
		return err
	}
	defer s.unregister(event.GetId(), sent)
	select {
	case <-s.started:
	case <-s.ended:
		return errStreamEnded
	}
	s.sending.Lock()
	err = s.Send(&runtimev1.SubscribeTopicEventsResponseAlpha1{
		SubscribeTopicEventsResponseType: &runtimev1.SubscribeTopicEventsResponseAlpha1_EventMessage{EventMessage: event},
	})
	s.sending.Unlock()
	if err != nil {
		return fmt.Errorf("%w: %w", errStreamEnded, err) // gRPC ends it after any error of Send
	}
	select {
	case err := <-sent.response:
		return err
	case <-s.ended:
		return errUnanswered
	case <-ctx.Done():
		return ctx.Err()
	}
}

// register waits until the client has no other event with the ID. Events from different sources can share it,
// but a response has only the ID.
func (s *eventStream) register(ctx context.Context, id string) (*pendingAck, error) {
	sent := &pendingAck{response: make(chan error, 1), done: make(chan struct{})}
	for {
		s.mu.Lock()
		other := s.waiting[id]
		if other == nil {
			s.waiting[id] = sent
		}
		s.mu.Unlock()
		if other == nil {
			return sent, nil
		}
		select {
		case <-other.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (s *eventStream) unregister(id string, sent *pendingAck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, id)
	close(sent.done)
}

// read receives the client's responses. It returns io.EOF when the client has finished.
func (s *eventStream) read() error {
	for {
		in, err := s.Recv()
		if err != nil {
			return err
		}
		processed := in.GetEventProcessed()
		if processed == nil {
			return status.Error(codes.InvalidArgument, "duplicate initial request received")
		}
		s.mu.Lock()
		if sent := s.waiting[processed.GetId()]; sent != nil {
			select {
			case sent.response <- statusToError(processed.GetStatus().GetStatus().String()):
			default: // the client has responded already
			}
		}
		s.mu.Unlock()
	}
}
