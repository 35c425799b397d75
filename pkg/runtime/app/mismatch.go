package app

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/stats"
)

const (
	// reconfirmInterval is the least time between two probes of a protocol that has worked, so that an app which drops
	// many requests does not get a probe for each.
	reconfirmInterval = 10 * time.Second
	// mismatchPoll is how often WaitListening probes a port that speaks another protocol.
	mismatchPoll = time.Second
)

// mismatchError says that the app's port rejects the configured protocol, and speaks another one.
type mismatchError struct{ configured, spoken Protocol }

func (e *mismatchError) Error() string {
	return fmt.Sprintf("the app's port speaks %s, not %s: use --app-protocol %[1]s (in a pod, the annotation dapr.io/app-protocol), or another --app-port", e.spoken, e.configured)
}

// protocolState is what a channel knows about the protocol of the app's port. A mismatch holds no call back, so the
// first proper response corrects a wrong diagnosis.
type protocolState struct {
	// confirmed is set if the app has responded in the configured protocol since the last sign of a restart.
	confirmed atomic.Bool
	mismatch  atomic.Pointer[mismatchError]

	// probing is a lock that guards the fields below, and whose wait can be canceled.
	probing chan struct{}
	// probed is when the last probe began.
	probed time.Time
	// logged is the last protocol that the log has named.
	logged Protocol
}

// confirmProtocol records that the app has responded in the configured protocol.
func (c *Channel) confirmProtocol() {
	if s := &c.protocol; !s.confirmed.Load() {
		s.confirmed.Store(true)
		s.mismatch.Store(nil)
	}
}

// knownMismatch returns the mismatchError of the last probe, or nil.
func (c *Channel) knownMismatch() error {
	if mismatch := c.protocol.mismatch.Load(); mismatch != nil {
		return mismatch
	}
	return nil
}

// findMismatch returns a mismatchError or nil, from a probe that begins after this call does. Concurrent calls share
// probes. An app behind Options.Dial is not probed.
func (c *Channel) findMismatch(ctx context.Context) error {
	if c.options.Dial != nil {
		return nil
	}
	s := &c.protocol
	asked := time.Now()
	select {
	case s.probing <- struct{}{}:
		defer func() { <-s.probing }()
	case <-ctx.Done():
		return nil
	}
	workedLately := s.confirmed.Load() && time.Since(s.probed) < reconfirmInterval
	if workedLately || s.probed.After(asked) {
		return c.knownMismatch()
	}
	began := time.Now()
	spoken := c.identify(ctx)
	if ctx.Err() != nil {
		return nil
	}
	s.probed = began
	switch spoken {
	case "":
		s.mismatch.Store(nil)
		return nil
	case c.options.Protocol:
		c.confirmProtocol()
		return nil
	}
	mismatch := &mismatchError{configured: c.options.Protocol, spoken: spoken}
	s.mismatch.Store(mismatch)
	hadWorked := s.confirmed.Swap(false)
	if hadWorked || s.logged != spoken {
		s.logged = spoken
		c.options.Logger.Warn(c.unreachable(mismatch).Error())
	}
	return mismatch
}

// ProtocolMismatch returns an error that names the right --app-protocol if a call has found that the app's port speaks
// another protocol, and a new probe agrees. Otherwise it returns nil.
func (c *Channel) ProtocolMismatch(ctx context.Context) error {
	if c.knownMismatch() == nil {
		return nil
	}
	return c.findMismatch(ctx)
}

// statusWatcher is a stats.Handler that reports each status which a gRPC app sends, also for a proxied call.
type statusWatcher struct {
	sendTracker
	responded func()
}

func (w statusWatcher) HandleRPC(_ context.Context, s stats.RPCStats) {
	if _, ok := s.(*stats.InTrailer); ok {
		w.responded()
	}
}
