package delayed

import (
	"context"
	"errors"
	"maps"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// The sidecar retries a failed publish quickRetries times, after 250 ms, 500 ms and 1 s, which bridges a short
	// outage. Then the event goes back to the scheduler, which fires the event again later.
	quickRetries = 3
	firstBackoff = 250 * time.Millisecond
	// confirmTimeout limits how long a retry waits for the scheduler to say whether the event was canceled or replaced.
	confirmTimeout = 2 * time.Second
)

// Run publishes the events that the scheduler fires, until ctx ends. Options.Scheduler must not be nil.
func (p *Publisher) Run(ctx context.Context) {
	p.o.Scheduler.ReceiveDelayed(ctx, func(connected context.Context, firing *schedulerv1.WatchJobsResponse) error {
		return p.fire(connected, ctx, firing)
	})
}

// fire publishes a delayed event that the scheduler reports as due, and retries a failure up to quickRetries times. If
// publishes to the topic were already failing, fire makes only one attempt. If fire returns an error, the scheduler
// keeps the event and fires it again later.
//
// ctx ends with the connection to the scheduler. The context working ends when the sidecar stops, which interrupts a
// wait for the due time or for a retry, but lets a running publish finish.
func (p *Publisher) fire(ctx, working context.Context, firing *schedulerv1.WatchJobsResponse) error {
	var name broker.TopicName
	name.PubSub, name.Topic = delayedevent.TopicOf(firing.GetMetadata().GetTarget().GetActor().GetId())
	// Drop a delayed event that another app has stored for this app. Publishing it here would let the other app use
	// this app's topic scopes. The sidecar must check, because Dapr's scheduler and older versions of our scheduler
	// accept such events.
	if by := firing.GetMetadata().GetAppId(); by != "" && by != p.o.AppID {
		cause := events.Drop(events.Foreign, "a delayed event that another app has stored for this one is ignored: it comes from "+by)
		p.o.Report.Drop(ctx, name, firing.GetName(), envelope.Trace{}, cause, "")
		return nil
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(working, cancel)()

	e, err := delayedevent.Decode(firing.GetData())
	if err != nil {
		p.noteDue(name, err)
		return err
	}
	waited, err := p.awaitDue(waiting, e.Due)
	if err != nil {
		return err
	}
	for failures := 0; ; failures++ {
		if (waited || failures > 0) && p.withdrawn(ctx, firing) {
			return nil
		}
		end, wasFailing, err := p.failing.admit(name)
		if err != nil {
			return err
		}
		err = p.publishDue(ctx, e)
		end()
		if err != nil && ctx.Err() != nil {
			return schedulerclient.ErrNotDelivered
		}
		p.noteDue(name, err)
		if err == nil || failures == quickRetries || wasFailing && failures == 0 {
			return err
		}
		delay := firstBackoff << failures
		if p.o.Hooks != nil {
			delay = testhooks.Shorten(1, delay)
		}
		if !backoff.Sleep(waiting, delay) {
			return schedulerclient.ErrNotDelivered
		}
	}
}

var errEarly = errors.New("the clock of the scheduler is ahead")

// awaitDue keeps an event from being early when the scheduler's clock is ahead of the sidecar's clock. An event that
// fires 2 s early waits here for 2 s. An event that is early by more than delayedevent.RetryInterval goes back to the
// scheduler.
func (p *Publisher) awaitDue(ctx context.Context, due time.Time) (waited bool, err error) {
	left := due.Sub(testhooks.Now(p.o.Hooks))
	switch {
	case left <= 0:
		return false, nil
	case p.o.Hooks != nil: // "dapr test" has advanced the scheduler's virtual clock, and this sidecar's will follow
		waited = p.o.Hooks.SleepUntil(ctx, due)
	case left > delayedevent.RetryInterval:
		p.o.Report.Log.Warn("a delayed event waits, because "+errEarly.Error()+": synchronize the clocks", "by", left.Round(time.Second))
		return false, errEarly
	default:
		waited = backoff.Sleep(ctx, left)
	}
	if !waited {
		return false, schedulerclient.ErrNotDelivered
	}
	return true, nil
}

// withdrawn asks the scheduler whether a delayed event was canceled or replaced after the scheduler fired it. If the
// scheduler does not respond, the result is false: publishing a canceled event is better than losing a valid one.
func (p *Publisher) withdrawn(ctx context.Context, firing *schedulerv1.WatchJobsResponse) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return p.o.Scheduler.Outdated(ctx, &schedulerv1.GetJobRequest{Name: firing.GetName(), Metadata: firing.GetMetadata()}, schedulerapi.StampOf(firing))
}

// publishDue makes one attempt to publish the event.
func (p *Publisher) publishDue(ctx context.Context, e *delayedevent.Event) error {
	open, err := p.o.Open(e)
	if err != nil {
		return err
	}
	defer open.Release()
	// Some brokers deduplicate events by ID. With the due time added to the deduplication key, such a broker drops an
	// event that the scheduler fires twice, but accepts the same event with a new delay. An event from
	// PublishEventually (Unchecked) keeps the plain key: it repeats a direct publish that may have succeeded, and must
	// then be dropped as a duplicate.
	if !e.Unchecked {
		ctx = broker.InEra(ctx, e.Due.UTC().Format(time.RFC3339Nano))
	}
	// The metadata is cloned because some drivers modify the map, and a retry needs the original.
	return open.Component.SendOnce(ctx, &contrib.PublishRequest{Data: e.Data, Topic: e.Topic, Metadata: maps.Clone(e.Metadata), ContentType: &e.ContentType})
}

// noteDue records the result of publishing a delayed event, and logs when the topic starts to fail or recovers.
func (p *Publisher) noteDue(name broker.TopicName, err error) {
	switch changed := p.failing.set(name, err); {
	case changed && err != nil:
		p.o.Report.Log.Warn("delayed events are due but cannot be published; they stay stored and are retried", "component", name.PubSub, "topic", name.Topic, "error", err)
	case changed:
		p.o.Report.Log.Info("delayed events are published again", "component", name.PubSub, "topic", name.Topic)
	}
}
