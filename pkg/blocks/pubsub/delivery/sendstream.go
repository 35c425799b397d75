package delivery

import (
	"context"
	"fmt"
	"sync"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Stream is a client that receives the events of one topic over a gRPC stream. The
// client need not be the app of the sidecar.
type Stream struct {
	runtimev1.Dapr_SubscribeTopicEventsAlpha1Server
	// ended is closed when the streaming subscriber gets no more events.
	ended <-chan struct{}
	// started is closed after the subscription's confirmation was sent to the client. No event is sent before that.
	started chan struct{}
	sending sync.Mutex

	mu sync.Mutex
	// waiting has the events that the client has not acknowledged, by ID.
	waiting map[string]*pendingAck
}

// pendingAck awaits a streaming subscriber's response to one event.
type pendingAck struct {
	response chan error
	done     chan struct{}
}

// NewStream wraps a gRPC stream whose initial request has been read. The caller closes ended when the client gets no
// more events.
func NewStream(server runtimev1.Dapr_SubscribeTopicEventsAlpha1Server, ended <-chan struct{}) *Stream {
	return &Stream{Dapr_SubscribeTopicEventsAlpha1Server: server, ended: ended, started: make(chan struct{}), waiting: make(map[string]*pendingAck)}
}

// HasStarted reports whether the sidecar has tried to send the initial response, which confirms the subscription to the
// client.
func (s *Stream) HasStarted() bool { return goroutine.IsClosed(s.started) }

// Start tells the client that it is subscribed.
func (s *Stream) Start() error {
	defer close(s.started)
	return s.Send(&runtimev1.SubscribeTopicEventsResponseAlpha1{
		SubscribeTopicEventsResponseType: &runtimev1.SubscribeTopicEventsResponseAlpha1_InitialResponse{
			InitialResponse: new(runtimev1.SubscribeTopicEventsResponseInitialAlpha1),
		},
	})
}

// errStreamEnded means that a streaming subscriber's stream has ended before the subscriber responded to the event.
var errStreamEnded = fmt.Errorf("%w: the stream has ended", errAppUnavailable)

// errNoResponse means that a streaming subscriber's stream has ended after the event was sent, but before a response.
// The subscriber may have worked on the event, so the attempt counts against the subscription's rate limit.
var errNoResponse = fmt.Errorf("%w", errStreamEnded)

// Deliver sends the event over the stream, and waits for the client's response. It implements Sender.
func (s *Stream) Deliver(ctx context.Context, sub *subscription.Subscription, path string, e Arrival) error {
	event := e.StreamedRequest(sub.PubsubName, path)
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
		return fmt.Errorf("%w: %w", errStreamEnded, err) // gRPC ends the stream after any error of Send
	}
	select {
	case err := <-sent.response:
		return err
	case <-s.ended:
		return errNoResponse
	case <-ctx.Done():
		return ctx.Err()
	}
}

// register waits until the client has no other event with the ID, and then reserves the ID. Events from different
// sources can have the same ID, and the client's response names only the ID.
func (s *Stream) register(ctx context.Context, id string) (*pendingAck, error) {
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

func (s *Stream) unregister(id string, sent *pendingAck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, id)
	close(sent.done)
}

// Read receives the client's responses. It returns io.EOF when the client has finished.
func (s *Stream) Read() error {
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
			default:
				// The client has already responded to this event, so the second response is ignored.
			}
		}
		s.mu.Unlock()
	}
}
