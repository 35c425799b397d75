package simulation

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

var (
	errDown         = errors.New("the server is down")
	errReadOnly     = errors.New("the server refuses writes")
	errResponseLost = errors.New("the connection was reset")
)

// server is the machine of the state store or the broker. The counters track the faults that are in effect.
type server struct {
	*host
	dice    *dice
	latency time.Duration

	down, refusesWrites, losesResponses, lags atomic.Int32
	// If somebody waits, senders gets the client of a write that is on its way, and writers that of one whose response is.
	senders, writers chan *host
}

// call runs an operation for a client, with the faults of the server and of the network between them.
func (s *server) call(ctx context.Context, from *host, writes bool, operation func() error) error {
	if writes {
		report(s.senders, from)
	}
	if err := s.travel(ctx, from); err != nil {
		return err
	}
	execute := func() error {
		switch {
		case s.down.Load() > 0:
			return errDown
		case writes && s.refusesWrites.Load() > 0:
			return errReadOnly
		}
		return operation()
	}
	if err := s.awaitTurn(ctx); err != nil {
		if writes { // the request stays in the buffer of a server that hangs
			go func() {
				s.whilePaused()
				_ = execute()
			}()
		}
		return err
	}
	result := execute()
	if writes && result == nil {
		report(s.writers, from)
	}
	if result == nil && s.losesResponses.Load() > 0 && s.dice.chance(50) { // also of the read that would tell whether a write has arrived
		result = errResponseLost
	}
	if err := s.travel(ctx, from); err != nil {
		return err
	}
	return result
}

func report(to chan<- *host, client *host) {
	select {
	case to <- client:
	default:
	}
}

// travel takes the time of a request or a response. Like a real driver, it returns at once when ctx ends.
func (s *server) travel(ctx context.Context, from *host) error {
	longest := s.latency
	if s.lags.Load() > 0 {
		longest = 2 * time.Second
	}
	if !backoff.Sleep(ctx, s.dice.between(100*time.Microsecond, longest)) {
		return ctx.Err()
	}
	return from.reach(ctx, s.host)
}

// awaitTurn waits while the server hangs.
func (s *server) awaitTurn(ctx context.Context) error {
	for {
		s.net.mu.Lock()
		hangs, changed := s.isPaused(), s.net.changed
		s.net.mu.Unlock()
		if !hangs {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
