package sidecar

import (
	"math"
	"sync"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

// gateSubscriptions makes the events of streaming subscriptions pass the gate, and count as work. The streams stay open in a
// drain, because many apps take the end of one for a fatal error.
func (s *Sidecar) gateSubscriptions(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if info.FullMethod != runtimev1.Dapr_SubscribeTopicEventsAlpha1_FullMethodName {
		return handle(server, stream)
	}
	gated := &gatedStream{ServerStream: stream, gate: &s.drain.gate, work: s.work}
	defer gated.finish(math.MaxInt)
	return handle(server, gated)
}

// gatedStream is a streaming subscription behind the gate.
type gatedStream struct {
	grpc.ServerStream
	gate *app.Gate
	work *workload.Tracker

	mu sync.Mutex
	// unanswered has the function that leaves the gate, for each event.
	unanswered []func()
}

// SendMsg implements grpc.ServerStream.
func (s *gatedStream) SendMsg(m any) error {
	if out, _ := m.(*runtimev1.SubscribeTopicEventsResponseAlpha1); out.GetEventMessage() != nil {
		leave, err := s.gate.Enter()
		if err != nil {
			return err
		}
		s.work.Begin()
		s.mu.Lock()
		s.unanswered = append(s.unanswered, leave)
		s.mu.Unlock()
	}
	return s.ServerStream.SendMsg(m)
}

// RecvMsg implements grpc.ServerStream.
func (s *gatedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if in, _ := m.(*runtimev1.SubscribeTopicEventsRequestAlpha1); err == nil && in.GetEventProcessed() != nil {
		s.finish(1)
	}
	return err
}

// finish ends up to n events, the oldest first. Only their number matters, because no new ones come
// while somebody waits.
func (s *gatedStream) finish(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n = min(n, len(s.unanswered))
	for _, leave := range s.unanswered[:n] {
		leave()
		s.work.End()
	}
	s.unanswered = s.unanswered[n:]
}
