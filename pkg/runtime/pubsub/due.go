package pubsub

import (
	"context"
	"errors"
	"maps"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/delayedevent"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

const (
	// A failed event is retried here quickRetries times, with backoff delays that double from firstBackoff. Then the
	// scheduler retries it.
	quickRetries = 3
	firstBackoff = 250 * time.Millisecond
	// confirmTimeout limits how long a retry waits for the scheduler to confirm its event.
	confirmTimeout = 2 * time.Second
)

var _ block.Worker = (*Block)(nil)

// Work implements block.Worker. It publishes the delayed events that are due.
func (b *Block) Work(ctx context.Context) {
	if b.o.Scheduler == nil || b.o.Kept != nil {
		return
	}
	b.o.Scheduler.ReceiveDelayed(ctx, func(connected context.Context, firing *schedulerv1.WatchJobsResponse) error {
		return b.fire(connected, ctx, firing)
	})
}

// fire publishes a delayed event. Canceling the context working ends the backoff delays, but not an attempt.
func (b *Block) fire(ctx, working context.Context, firing *schedulerv1.WatchJobsResponse) error {
	var name topicName
	name.pubsub, name.topic = delayedevent.TopicOf(firing.GetMetadata().GetTarget().GetActor().GetId())
	// It would pass the scopes as this app. Dapr's scheduler, and an older one of ours, accept it.
	if by := firing.GetMetadata().GetAppId(); by != "" && by != b.o.AppID {
		cause := eventdrop.New(eventdrop.Foreign, "a delayed event that another app has stored for this one is ignored: it comes from "+by)
		b.reportDrop(ctx, name, firing.GetName(), Trace{}, cause)
		return nil
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(working, cancel)()

	e, err := delayedevent.Decode(firing.GetData())
	if err != nil {
		b.noteDue(name, err)
		return err
	}
	waited, err := b.awaitDue(waiting, e.Due)
	if err != nil {
		return err
	}
	for failures := 0; ; failures++ {
		if (waited || failures > 0) && b.withdrawn(ctx, firing) {
			return nil
		}
		end, wasFailing, err := b.failing.admit(name)
		if err != nil {
			return err
		}
		err = b.publishDue(ctx, e)
		end()
		if err != nil && ctx.Err() != nil {
			return schedulerclient.ErrNotDelivered
		}
		b.noteDue(name, err)
		if err == nil || failures == quickRetries || wasFailing && failures == 0 {
			return err
		}
		delay := firstBackoff << failures
		if b.o.Hooks != nil {
			delay = testhooks.Shorten(1, delay)
		}
		if !backoff.Sleep(waiting, delay) {
			return schedulerclient.ErrNotDelivered
		}
	}
}

var errEarly = errors.New("the clock of the scheduler is ahead")

// awaitDue keeps an event from being early when the scheduler's clock is ahead of this one.
func (b *Block) awaitDue(ctx context.Context, due time.Time) (waited bool, err error) {
	left := due.Sub(testhooks.Now(b.o.Hooks))
	switch {
	case left <= 0:
		return false, nil
	case b.o.Hooks != nil: // the scheduler's virtual clock was advanced first
		waited = b.o.Hooks.SleepUntil(ctx, due)
	case left > delayedevent.RetryInterval:
		b.log.Warn("a delayed event waits, because "+errEarly.Error()+": synchronize the clocks", "by", left.Round(time.Second))
		return false, errEarly
	default:
		waited = backoff.Sleep(ctx, left)
	}
	if !waited {
		return false, schedulerclient.ErrNotDelivered
	}
	return true, nil
}

// withdrawn reports whether the event was canceled or replaced since its firing. If that is unknown, it returns false.
func (b *Block) withdrawn(ctx context.Context, firing *schedulerv1.WatchJobsResponse) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return b.o.Scheduler.Outdated(ctx, &schedulerv1.GetJobRequest{Name: firing.GetName(), Metadata: firing.GetMetadata()}, schedulerext.StampOf(firing))
}

// publishDue checks the topic's name and scopes only if the publish has not.
func (b *Block) publishDue(ctx context.Context, e *delayedevent.Event) error {
	opener := b.open
	if e.Unchecked {
		opener = func(pubsub string) (*component.Instance[*broker], error) { return b.openTopic(pubsub, e.Topic) }
	}
	open, err := opener(e.PubSub)
	if err != nil {
		return err
	}
	defer open.Release()
	p := b.newPublication(open.Component, e.Topic)
	p.target = withoutRetries(*p.target)
	// The due time tells a new delay from a repeated firing. An unchecked event repeats a publish that may have succeeded.
	if !e.Unchecked {
		ctx = inEra(ctx, e.Due.UTC().Format(time.RFC3339Nano))
	}
	// Some drivers change the metadata.
	return p.send(ctx, &contrib.PublishRequest{Data: e.Data, Topic: e.Topic, Metadata: maps.Clone(e.Metadata), ContentType: &e.ContentType})
}

// withoutRetries keeps the declared timeout and circuit breaker. Declared retries can go on without end, and the event
// would meanwhile hold up others, miss its cancellation, and keep the sidecar from stopping.
func withoutRetries(t outbound.Target) *outbound.Target {
	if declared := t.Declared(); declared != nil {
		once := *declared
		once.Retry, once.Recovery = nil, nil
		t.Declared = func() *resiliency.Policies { return &once }
	}
	return &t
}

// noteDue records the result of an attempt, and logs it if the topic's last one was different.
func (b *Block) noteDue(name topicName, err error) {
	switch changed := b.failing.set(name, err); {
	case changed && err != nil:
		b.log.Warn("delayed events are due but cannot be published; they stay stored and are retried", "component", name.pubsub, "topic", name.topic, "error", err)
	case changed:
		b.log.Info("delayed events are published again", "component", name.pubsub, "topic", name.topic)
	}
}
