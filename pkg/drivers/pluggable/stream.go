package pluggable

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// maxRunning is how many events of one subscription or binding are processed at the same time.
	maxRunning = 100
	// lastRetry is the longest pause before the sidecar subscribes again.
	lastRetry = time.Second
)

// bidi is a gRPC stream that receives events and sends acknowledgements.
type bidi[A, E any] interface {
	Send(*A) error
	Recv() (*E, error)
	CloseSend() error
}

// stream has the events that the component sends until it is closed.
type stream[A, E any] struct {
	grpc     bidi[A, E]
	session  *session
	ctx      context.Context //nolint:containedctx // it ends with the stream
	cut      context.CancelFunc
	received chan *E // closed at the end
	err      error   // why it ended; set before received is closed

	sending sync.Mutex
}

// starter opens a gRPC stream and sends its first message. The stream ends with the context.
type starter[A, E any] func(context.Context, *session) (bidi[A, E], error)

// openStream opens a stream. It outlives ctx, so that running events can be acknowledged. The caller
// must call end.
func openStream[A, E any](ctx context.Context, l *link, start starter[A, E]) (*stream[A, E], error) {
	c, err := l.session(ctx)
	if err != nil {
		return nil, err
	}
	s := &stream[A, E]{session: c, received: make(chan *E)}
	s.ctx, s.cut = context.WithCancel(c.open)
	if s.grpc, err = start(s.ctx, c); err != nil && !errors.Is(err, io.EOF) { // after EOF, Recv says why
		s.cut()
		return nil, explain(ctx, c, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing.Err() != nil {
		s.cut()
		return nil, errClosed
	}
	l.streams.Go(s.read)
	return s, nil
}

func (s *stream[A, E]) read() {
	defer s.cut()
	defer close(s.received)
	for {
		event, err := s.grpc.Recv()
		if err != nil {
			s.err = explain(s.ctx, s.session, err)
			return
		}
		select {
		case s.received <- event:
		case <-s.ctx.Done():
			s.err = errEnded
			return
		}
	}
}

// acknowledge tells the component the result of an event.
func (s *stream[A, E]) acknowledge(a *A) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.grpc.Send(a)
}

// end ends the stream. Events that are not acknowledged go back to the component.
func (s *stream[A, E]) end() {
	defer s.cut()
	s.sending.Lock()
	_ = s.grpc.CloseSend() // the stream ends in any case
	s.sending.Unlock()
	patience := time.NewTimer(lastEvents)
	defer patience.Stop()
	for {
		select {
		case _, more := <-s.received:
			if !more {
				return
			}
		case <-patience.C:
			return
		}
	}
}

// receive passes events to handle until ctx ends, each in its own goroutine. handle returns the acknowledgement, or nil
// to leave the event to the next stream. If the connection is lost, receive opens a new stream, and the component sends
// again what was not acknowledged. receive returns an error only if it cannot open the first stream.
func receive[A, E any](ctx context.Context, l *link, start starter[A, E], handle func(context.Context, *E) *A) error {
	first, err := openStream(ctx, l, start)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(l.closing, cancel)
	l.streams.Go(func() { // the stream keeps the group from being empty
		defer cancel()
		defer stop()
		places := make(chan struct{}, maxRunning)
		pause, pauses := time.Duration(0), backoff.Doubling{First: look, Longest: lastRetry}
		for s := first; ; {
			if s != nil {
				driverreport.Report(ctx, "stream", nil)
				began := time.Now()
				if err = pass(ctx, l, s, places, handle); time.Since(began) > lastRetry {
					pause = 0
					pauses.Reset()
				}
			}
			if ctx.Err() != nil {
				return
			}
			driverreport.Report(ctx, "stream", err)
			if err != nil && pause == 0 {
				l.log.Warn("no events arrive; trying again", "error", err)
			}
			if !backoff.Sleep(ctx, pause) {
				return
			}
			pause = pauses.Next()
			s, err = openStream(ctx, l, start)
		}
	})
	return nil
}

// handedBack reports whether a handler has returned err because its subscription has ended. That is no failure of the
// event, which a component could count, or move to a dead-letter queue.
func handedBack(subscription context.Context, err error) bool {
	return subscription.Err() != nil && errors.Is(err, context.Canceled)
}

// pass passes the events of one stream to handle. places limits the running ones.
func pass[A, E any](ctx context.Context, l *link, s *stream[A, E], places chan struct{}, handle func(context.Context, *E) *A) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.session.usable, cancel)()
	var running sync.WaitGroup
	for {
		select {
		case event, more := <-s.received:
			if !more {
				return s.err // the next stream must not wait for the app
			}
			select {
			case places <- struct{}{}:
			case <-ctx.Done():
				continue
			}
			running.Add(1)
			l.streams.Go(func() {
				defer running.Done()
				defer func() { <-places }()
				if response := handle(s.ctx, event); response != nil {
					_ = s.acknowledge(response) // if that fails, the event arrives again
				}
			})
		case <-ctx.Done():
			running.Wait()
			s.end()
			return nil
		}
	}
}
