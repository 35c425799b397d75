package inspect

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

// Status counts the waiting events and the dead letters of a consumer. If a count fails, the result's Problem says why.
func Status(ctx context.Context, c *delivery.Consumer) topicapi.Subscription {
	s := c.Subscription()
	status := topicapi.Subscription{PubSub: c.Broker().Name, Topic: c.Topic(), Consumer: c.Broker().ConsumerID, DeadLetterTopic: s.DeadLetterTopic, Internal: s.Internal}
	status.Dropped = len(c.Drops())
	if s.Broadcast {
		status.Problem = "the broker does not count the waiting events of the broadcast subscription to " + c.Topic()
		return status
	}
	in, ok := c.Broker().PubSub.(broker.Inspector)
	if !ok {
		status.Problem = CannotInspect
		return status
	}
	CountWaiting(ctx, c.Broker(), in, &status)
	if s.DeadLetterTopic == "" {
		return status
	}
	count, err := countDeadLetters(ctx, c, in)
	if err == nil {
		status.DeadLetters = &count
	} else if status.Problem == "" {
		status.Problem = "cannot count the dead letters: " + c.Broker().Secrets.Text(err.Error())
	}
	return status
}

func countDeadLetters(ctx context.Context, c *delivery.Consumer, in broker.Inspector) (topicapi.Count, error) {
	d, err := OpenDeadLetters(ctx, c, in)
	if err != nil {
		return topicapi.Count{}, err
	}
	return d.count(ctx)
}

// CountWaiting stores the number of the subscription's unacknowledged events in s.Waiting, or an error in s.Problem.
func CountWaiting(ctx context.Context, br *broker.Broker, in broker.Inspector, s *topicapi.Subscription) {
	count, err := in.Backlog(ctx, broker.Subscriber{Topic: br.Prefix + s.Topic, Consumer: s.Consumer})
	if err != nil {
		s.Problem = "cannot count the waiting events: " + br.Secrets.Text(err.Error())
		return
	}
	s.Waiting = &count
}

// StrandedEvents returns a diagnostic for each subscription that has undelivered events under the topic name of an
// earlier release. For example, with {namespace} in the component and no namespace set, "orders" is now "defaultorders"
// at the broker, and the app no longer gets the events left in "orders".
func StrandedEvents(ctx context.Context, consumers []*delivery.Consumer) (found []symptom.Symptom) {
	for _, c := range consumers {
		if events := countStranded(ctx, c); events > 0 {
			found = append(found, diagnostics.Setting("the consumer "+c.Broker().Former.ConsumerID+" of "+c.Topic()+" in "+c.Broker().Name,
				"%d events wait under the topic's name of earlier releases, without the prefix %q: to get them, %s", events, broker.DefaultNamespace, broker.KeepFormerNames))
		}
	}
	return found
}

// countStranded counts the events that wait under the topic and consumer names that earlier releases used. An error
// counts as 0, because the diagnostics report a failing broker separately.
func countStranded(ctx context.Context, c *delivery.Consumer) int64 {
	former := c.Broker().Former
	inspector, ok := c.Broker().PubSub.(broker.Inspector)
	if former == nil || !ok {
		return 0
	}
	subscriber := broker.Subscriber{Topic: former.Prefix + c.Topic(), Consumer: former.ConsumerID}
	all, err := inspector.Subscribers(ctx, subscriber.Topic)
	if err != nil || !slices.Contains(all, subscriber) {
		return 0
	}
	backlog, _ := inspector.Backlog(ctx, subscriber)
	return backlog.Events
}
