package pubsub

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/catalog"
)

// Receive passes the events of the subscribed topics to the app until the context ends. An app without a port gets
// only the subscriptions whose routes all have targets.
func (b *Block) Receive(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	listed := make(chan struct{})
	markListed := sync.OnceFunc(func() { close(listed) })
	list := sync.OnceFunc(func() {
		group.Go(func() { b.followList(ctx, markListed) })
	})
	subscribed := func() {}
	if b.o.Hooks != nil {
		// A test cannot rely on readiness: after a pause of the app, the sidecar is ready before it has subscribed.
		subscribed = b.o.Hooks.Begin("the subscriptions are not ready")
		defer subscribed()
	}
	startup := b.newStartup(subscribed)
	b.brokers.Follow(ctx, func(ctx context.Context, name string, br *broker) {
		defer startup.done(name)
		list() // only apps with a broker are queried
		select {
		case <-listed:
			b.reconcile(ctx, br, func() { startup.done(name) })
		case <-ctx.Done():
		}
	})
}

// awaitTargets keeps a sidecar without an app port from being ready until it has subscribed, if its first settings have a
// subscription for it. Only Receive makes it ready, and only once.
func (b *Block) awaitTargets(declared []*subscription) {
	b.subscriptions.first.Do(func() {
		if b.o.App == nil && b.o.Kept == nil && slices.ContainsFunc(declared, (*subscription).onlyTargets) {
			b.o.SetReady("actors and workflows do not receive events yet")
		}
	})
}

// reconcile subscribes to the topics of one broker, and follows changes of the subscriptions.
// It calls ready when the first ones were tried.
func (b *Block) reconcile(ctx context.Context, br *broker, ready func()) {
	r := &reconciler{block: b, broker: br, ready: ready, tasks: make(map[string]*consumerTask), ended: make(map[string]chan struct{})}
	defer r.group.Wait()
	for {
		wanted, changed := b.subscriptions.of(br.name)
		if b.o.App == nil {
			maps.DeleteFunc(wanted, func(_ string, s *subscription) bool { return !s.onlyTargets() })
		}
		r.apply(ctx, wanted)
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// reconciler keeps one consumer running for each subscription of a broker. Only one goroutine calls its methods.
type reconciler struct {
	block  *Block
	broker *broker
	ready  func()
	group  sync.WaitGroup
	// tasks has the current task of each topic.
	tasks map[string]*consumerTask
	// ended has, by topic, a channel that is closed when its last consumer has ended.
	ended map[string]chan struct{}
	// logged is closed when the last change is in the log. It is nil before the first one.
	logged chan struct{}
}

// apply stops, updates and starts consumers until they match the wanted subscriptions. It changes that map.
func (r *reconciler) apply(ctx context.Context, wanted map[string]*subscription) {
	maps.DeleteFunc(r.ended, func(_ string, c chan struct{}) bool { return isClosed(c) })
	topicsChanged := false
	for topic, t := range r.tasks {
		s := wanted[topic]
		switch {
		case s == nil:
			t.cancel()
			delete(r.tasks, topic)
			topicsChanged = true
		case t.canSwitchTo(s):
			t.switchTo(s)
			delete(wanted, topic)
		default:
			t.cancel() // the next loop replaces it
		}
	}
	var attempts sync.WaitGroup
	for topic, s := range wanted {
		r.start(ctx, topic, s, &attempts)
		topicsChanged = true
	}
	if topicsChanged || r.logged == nil {
		r.announce(ctx, topicsChanged, &attempts)
	}
}

// start runs a consumer for the subscription, unless that is refused. attempts waits for its first attempt to subscribe.
func (r *reconciler) start(ctx context.Context, topic string, s *subscription, attempts *sync.WaitGroup) {
	t := r.block.newConsumerTask(ctx, r.broker, s)
	r.tasks[topic] = t
	if t.refusal != "" {
		r.block.log.Error(fmt.Sprintf("the app is not subscribed to topic %.300s through pubsub=%s: %s", topic, r.broker.name, t.refusal))
		status, remove := r.block.statuses.Add(r.broker.name, topic, r.broker.secrets)
		status.Set(errors.New(t.refusal))
		context.AfterFunc(t.ctx, remove)
		return
	}
	previousEnded := r.ended[topic]
	r.ended[topic] = t.ended
	attempts.Add(1)
	tried := sync.OnceFunc(attempts.Done)
	r.group.Go(func() {
		defer close(t.ended)
		defer tried()
		if previousEnded != nil {
			<-previousEnded // two consumers at once could deliver an event twice, or out of order
		}
		t.run(t.ctx, func(error) { tried() })
	})
}

// announce logs the subscribed topics if they have changed, and calls ready the first time.
//
// Users and tools publish when they see that line. Some brokers drop events that come before the
// subscription, so the line waits for the attempts. Lines keep the order of the changes.
func (r *reconciler) announce(ctx context.Context, topicsChanged bool, attempts *sync.WaitGroup) {
	topics := subscribedTopics(r.tasks)
	previous := r.logged
	logged := make(chan struct{})
	r.logged = logged
	r.group.Go(func() {
		defer close(logged)
		attempts.Wait()
		if previous != nil {
			<-previous
		}
		if topicsChanged && ctx.Err() == nil {
			r.block.log.Info(fmt.Sprintf("app is subscribed to the following topics: [%s] through pubsub=%s", topics, r.broker.name))
		}
		if previous == nil {
			r.ready()
		}
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// consumerTask is a consumer in its own goroutine.
type consumerTask struct {
	*consumer
	// refusal says why the app must not subscribe. It is empty if the consumer runs.
	refusal string
	ctx     context.Context //nolint:containedctx // it ends with the task
	cancel  context.CancelFunc
	ended   chan struct{}
}

func (b *Block) newConsumerTask(ctx context.Context, br *broker, s *subscription) *consumerTask {
	t := &consumerTask{consumer: b.newAppConsumer(br, s), refusal: b.refusal(br, s), ended: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(ctx)
	return t
}

// canSwitchTo reports whether the consumer can use s for its next events, without subscribing again.
func (t *consumerTask) canSwitchTo(s *subscription) bool {
	old := t.current.Load()
	if old == s {
		return true
	}
	return t.refusal == "" && !old.needsRestart(s) && t.block.refusal(t.broker, s) == ""
}

// refusal says why the app must not have the subscription, or returns "".
func (b *Block) refusal(br *broker, s *subscription) string {
	if err := br.checkNames(s); err != nil {
		return err.Error()
	}
	switch {
	case !br.mayRead(s.Topic):
		return fmt.Sprintf("the component does not allow it for app id %s: see its subscriptionScopes, allowedTopics and protectedTopics", b.o.AppID)
	case s.DeadLetterTopic != "" && !br.scopes.mayPublish(s.DeadLetterTopic):
		return fmt.Sprintf("the component does not allow app id %s to publish to the dead-letter topic %s", b.o.AppID, s.DeadLetterTopic)
	case s.orderedBy != nil && !br.KeepsOrder:
		return fmt.Sprintf("this broker cannot keep events in order: remove %s from its metadata", orderedByKey)
	case len(s.routes) == 0:
		return "it has no route: write the path that receives the events"
	}
	return ""
}

// checkNames returns an error if the broker cannot have a topic of the subscription, or a setting that protects its events.
func (br *broker) checkNames(s *subscription) error {
	if err := catalog.CheckSubscription(br.typ, s.Metadata); err != nil {
		return err
	}
	if err := br.checkTopic(s.Topic, true); err != nil {
		return err
	}
	if s.DeadLetterTopic == "" {
		return nil
	}
	if err := br.checkTopic(s.DeadLetterTopic, false); err != nil {
		return fmt.Errorf("deadLetterTopic: %w", err)
	}
	return nil
}

// subscribedTopics returns the topics to which the app is subscribed.
func subscribedTopics(topics map[string]*consumerTask) []string {
	all := []string{}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if topics[topic].refusal == "" {
			all = append(all, topic)
		}
	}
	return all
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

func (s *startup) done(broker string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.brokers, broker)
	if len(s.brokers) == 0 {
		s.ready()
	}
}
