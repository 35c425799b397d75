package pubsub

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Receive passes the events of the subscribed topics to the app until the context ends.
func (b *Block) Receive(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	listed := make(chan struct{})
	list := sync.OnceFunc(func() {
		group.Go(func() { b.list(ctx, sync.OnceFunc(func() { close(listed) })) })
	})
	subscribed := func() {}
	if b.o.Hooks != nil { // after a pause of the app, the sidecar is ready without its subscriptions
		subscribed = b.o.Hooks.Begin("the subscriptions are not ready")
		defer subscribed()
	}
	startup := b.newStartup(subscribed)
	b.brokers.Follow(ctx, func(ctx context.Context, name string, br *broker) {
		defer startup.done(name)
		list() // only apps with a broker are asked
		select {
		case <-listed:
			b.reconcile(ctx, br, func() { startup.done(name) })
		case <-ctx.Done():
		}
	})
}

// reconcile subscribes to the topics of one broker, and follows changes of the subscriptions.
// It calls ready when the first ones were tried.
func (b *Block) reconcile(ctx context.Context, br *broker, ready func()) {
	var group sync.WaitGroup
	defer group.Wait()
	topics := make(map[string]*consumerTask)
	// ended has, by topic, a channel that is closed when its last consumer has ended.
	ended := make(map[string]chan struct{})
	var logged chan struct{} // is closed when the last change is in the log
	for {
		var attempts sync.WaitGroup
		wanted, changed := b.subscriptions.of(br.name)
		maps.DeleteFunc(ended, func(_ string, c chan struct{}) bool { return isClosed(c) })
		topicsChanged := false
		for topic, t := range topics {
			s := wanted[topic]
			if s != nil && t.replace(s) {
				delete(wanted, topic)
				continue
			}
			t.cancel()
			if s == nil {
				delete(topics, topic)
				topicsChanged = true
			}
		}
		for topic, s := range wanted {
			t := b.newConsumerTask(ctx, br, s)
			topics[topic] = t
			topicsChanged = true
			if t.refused != "" {
				b.log.Error(fmt.Sprintf("the app is not subscribed to topic %.300s through pubsub=%s: %s", topic, br.name, t.refused))
				continue
			}
			old := ended[topic]
			ended[topic] = t.ended
			attempts.Add(1)
			tried := sync.OnceFunc(attempts.Done)
			group.Go(func() {
				defer close(t.ended)
				defer tried()
				if old != nil {
					<-old // no event is delivered twice, or overtaken
				}
				t.run(t.ctx, func(error) { tried() })
			})
		}
		// Users and tools publish when they see this line. Some brokers drop events that come before the
		// subscription, so the line waits for the attempts. Lines keep the order of the changes.
		if topicsChanged || logged == nil {
			list, earlier, done := subscribedTopics(topics), logged, make(chan struct{})
			logged = done
			group.Go(func() {
				defer close(done)
				attempts.Wait()
				if earlier != nil {
					<-earlier
				}
				if topicsChanged && ctx.Err() == nil {
					b.log.Info(fmt.Sprintf("app is subscribed to the following topics: [%s] through pubsub=%s", list, br.name))
				}
				if earlier == nil {
					ready()
				}
			})
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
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
	// refused says why the app must not subscribe. It is empty if the consumer runs.
	refused string
	ctx     context.Context //nolint:containedctx // it ends with the task
	cancel  context.CancelFunc
	ended   chan struct{}
}

func (b *Block) newConsumerTask(ctx context.Context, br *broker, s *subscription) *consumerTask {
	t := &consumerTask{consumer: b.newAppConsumer(br, s), refused: b.refusal(br, s), ended: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(ctx)
	return t
}

// replace uses the new routes for the next events, without a new subscription. It returns
// false if that is not possible.
func (t *consumerTask) replace(s *subscription) bool {
	old := t.current.Load()
	if old == s {
		return true
	}
	if t.refused != "" || old.needsRestart(s) || t.block.refusal(t.broker, s) != "" {
		return false
	}
	t.current.Store(s)
	return true
}

// refusal says why the app must not have the subscription, or returns "".
func (b *Block) refusal(br *broker, s *subscription) string {
	if err := br.checkNames(s); err != nil {
		return err.Error()
	}
	switch {
	case !br.scopes.maySubscribe(s.Topic) || !br.scopes.mayReceive(s.Topic, br.Matches):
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

// checkNames returns an error if the broker cannot have a topic of the subscription.
func (br *broker) checkNames(s *subscription) error {
	if err := br.checkTopic(s.Topic, true); err != nil || s.DeadLetterTopic == "" {
		return err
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
		if topics[topic].refused == "" {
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
	s.done("")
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
