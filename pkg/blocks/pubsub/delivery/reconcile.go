package delivery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Reconcile keeps one consumer running for each subscription of the broker, until ctx ends. ready is called when each
// initial consumer has tried once to subscribe.
func (m *Manager) Reconcile(ctx context.Context, br *broker.Broker, ready func()) {
	r := &reconciler{manager: m, broker: br, ready: ready, tasks: make(map[string]*consumerTask), ended: make(map[string]chan struct{})}
	defer r.group.Wait()
	for {
		wanted, changed := m.o.Subscriptions.Of(br.Name)
		if m.o.App == nil {
			maps.DeleteFunc(wanted, func(_ string, s *subscription.Subscription) bool { return !s.OnlyTargets() })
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
	manager *Manager
	broker  *broker.Broker
	ready   func()
	group   sync.WaitGroup
	// tasks has the current consumer of each topic, including consumers that do not run because the app must not
	// subscribe to their topic.
	tasks map[string]*consumerTask
	// ended has a channel for each topic, which is closed when the topic's latest consumer has stopped. A new consumer
	// of the topic waits for that channel.
	ended map[string]chan struct{}
	// logged keeps the log lines that list the subscribed topics in order. It is closed when the latest line is written or
	// skipped, and is nil at first.
	logged chan struct{}
}

// apply stops, updates and starts consumers until the consumers match the wanted subscriptions. apply deletes entries
// from wanted.
func (r *reconciler) apply(ctx context.Context, wanted map[string]*subscription.Subscription) {
	maps.DeleteFunc(r.ended, func(_ string, c chan struct{}) bool { return goroutine.IsClosed(c) })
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
			// The changed subscription needs a new consumer, which the loop over wanted starts below.
			t.cancel()
		}
	}
	var attempts sync.WaitGroup
	for topic, s := range wanted {
		r.start(ctx, topic, s, &attempts)
		topicsChanged = true
	}
	r.manager.broadcasts.forget(func(key broadcastKey) bool {
		t := r.tasks[key.Topic]
		continues := t != nil && t.Subscription().Broadcast
		return key.PubSub == r.broker.Name && key.stream == nil && !continues
	})
	if topicsChanged || r.logged == nil {
		r.announce(ctx, topicsChanged, &attempts)
	}
}

// start runs a consumer for the subscription, or logs why the subscription is refused. The wait group attempts lets the
// caller wait until the consumer has tried once to subscribe.
func (r *reconciler) start(ctx context.Context, topic string, s *subscription.Subscription, attempts *sync.WaitGroup) {
	t := r.manager.newConsumerTask(ctx, r.broker, s)
	r.tasks[topic] = t
	if t.refusal != "" {
		r.manager.o.Report.Log.Error(fmt.Sprintf("the app is not subscribed to topic %.300s through pubsub=%s: %s", topic, r.broker.Name, t.refusal))
		status, remove := r.manager.statuses.Add(r.broker.Name, topic, r.broker.Secrets)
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
			// The topic's previous consumer must stop first, because two at once could deliver an event twice, or out
			// of order.
			<-previousEnded
		}
		t.Run(t.ctx, func(error) { tried() })
	})
}

// announce logs the subscribed topics if they have changed, and calls ready the first time.
//
// Users and tools start to publish when they see that log line, and some brokers drop events that have no subscriber
// yet. So the line is written only after each new consumer has tried to subscribe. The lines appear in the order of the
// changes.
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
			r.manager.o.Report.Log.Info(fmt.Sprintf("app is subscribed to the following topics: [%s] through pubsub=%s", topics, r.broker.Name))
		}
		if previous == nil {
			r.ready()
		}
	})
}

// consumerTask is a consumer in its own goroutine.
type consumerTask struct {
	*Consumer
	// refusal says why the app must not subscribe, and is empty if the consumer runs.
	refusal string
	ctx     context.Context //nolint:containedctx // the context ends with the task
	cancel  context.CancelFunc
	ended   chan struct{}
}

func (m *Manager) newConsumerTask(ctx context.Context, br *broker.Broker, s *subscription.Subscription) *consumerTask {
	t := &consumerTask{Consumer: m.newAppConsumer(br, s), refusal: subscription.Refusal(br, s), ended: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(ctx)
	return t
}

// canSwitchTo reports whether the consumer can apply the changed subscription s without subscribing again at the
// broker.
func (t *consumerTask) canSwitchTo(s *subscription.Subscription) bool {
	old := t.current.Load()
	if old == s {
		return true
	}
	return t.refusal == "" && !old.NeedsRestart(s) && subscription.Refusal(t.broker, s) == ""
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
