package pubsub

import (
	"context"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Receive passes the events of the subscribed topics to the app until the context ends. An app without a port gets
// only the subscriptions whose routes all have targets.
func (b *Block) Receive(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	listed := make(chan struct{})
	markListed := sync.OnceFunc(func() { close(listed) })
	b.brokerless.enable(true)
	defer b.brokerless.enable(false)
	list := sync.OnceFunc(func() {
		b.brokerless.enable(false)
		group.Go(func() { b.followList(ctx, markListed) })
	})
	subscribed := func() {}
	if b.o.Hooks != nil {
		// A test cannot rely on readiness: after a pause of the app, the sidecar is ready before it has subscribed.
		subscribed = b.o.Hooks.Begin("the subscriptions are not ready")
		defer subscribed()
	}
	startup := b.newStartup(subscribed)
	b.brokers.Follow(ctx, func(ctx context.Context, name string, br *broker.Broker) {
		defer startup.done(name)
		list()
		select {
		case <-listed:
			b.delivery.Reconcile(ctx, br, func() { startup.done(name) })
		case <-ctx.Done():
		}
	})
}

// awaitTargets keeps a sidecar without an app port from being ready until the sidecar has subscribed for its actors and
// workflows. Only the first settings count: Receive reports readiness only once, so after a reload the sidecar would
// never become ready again.
func (b *Block) awaitTargets(declared []*subscription.Subscription) {
	b.firstApply.Do(func() {
		if b.o.App == nil && b.o.Kept == nil && slices.ContainsFunc(declared, (*subscription.Subscription).OnlyTargets) {
			b.o.SetReady("actors and workflows do not receive events yet")
		}
	})
}

// startup tells the sidecar when the app is subscribed through all brokers that were open
// at the start.
type startup struct {
	mu      sync.Mutex
	brokers map[string]bool
	ready   func()
}

func (b *Block) newStartup(subscribed func()) *startup {
	s := &startup{brokers: make(map[string]bool), ready: sync.OnceFunc(func() {
		b.o.SetReady("")
		subscribed()
	})}
	for _, name := range b.brokers.Names() {
		if open, err := b.brokers.Get(name); err == nil {
			open.Release()
			s.brokers[name] = true
		}
	}
	s.done("") // without an open broker, the app is ready at once
	return s
}

func (s *startup) done(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.brokers, name)
	if len(s.brokers) == 0 {
		s.ready()
	}
}

// JoinWarnings returns a sentence for each topic whose events cannot reach a session of "dapr run --join", and for
// each topic in which a breakpoint also holds the events of others.
func (b *Block) JoinWarnings() []string { return b.delivery.JoinWarnings() }

var (
	_ testapi.Prober  = (*Block)(nil)
	_ testapi.Drainer = (*Block)(nil)
)

// Probe implements testapi.Prober.
func (b *Block) Probe(ctx context.Context, p testapi.Probe, s *testapi.Status) {
	b.delivery.Probe(ctx, p, s)
}

// Drain implements testapi.Drainer.
func (b *Block) Drain(context.Context) (found int, err error) { return b.delivery.Drain(), nil }
