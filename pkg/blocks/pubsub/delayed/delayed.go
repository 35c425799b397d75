// Package delayed stores events with a due time in the scheduler, and publishes each event when the scheduler fires it.
package delayed

import (
	"cmp"
	"context"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// Scheduler is the client of the scheduler service, which stores delayed events and fires them when they are due.
// *schedulerclient.Client implements and documents the methods, which are called concurrently.
type Scheduler interface {
	delayedevent.Scheduler
	Schedule(context.Context, *schedulerv1.ScheduleJobRequest) error
	Outdated(ctx context.Context, req *schedulerv1.GetJobRequest, stamp uint64) bool
	ReceiveDelayed(context.Context, schedulerclient.Handler)
	InUse() bool
}

// Options configures a Publisher.
type Options struct {
	AppID, Namespace string
	// Scheduler stores the delayed events. If it is nil, a delayed publish fails with the message WhyNoScheduler, which
	// tells the user why the sidecar has no scheduler and what to change.
	Scheduler      Scheduler
	WhyNoScheduler string
	// Open returns the pub/sub component to which a due event is published. The Publisher calls Release on the result
	// after each attempt.
	Open func(*delayedevent.Event) (*component.Instance[*broker.Broker], error)
	// Hooks has the virtual clock of "dapr test", and is nil outside a test.
	Hooks  testhooks.Hooks
	Report *delivery.Reporter
}

// Publisher stores the delayed events of one app, and publishes each one when it is due. It is safe for concurrent use.
type Publisher struct {
	o       Options
	failing failingTopics
}

// NewPublisher returns a Publisher, which publishes nothing until Run is called.
func NewPublisher(o Options) *Publisher { return &Publisher{o: o} }

// Stored gives access to the app's events in the scheduler.
func (p *Publisher) Stored() delayedevent.Store {
	return delayedevent.Store{Scheduler: p.o.Scheduler, Namespace: cmp.Or(p.o.Namespace, broker.DefaultNamespace), AppID: p.o.AppID}
}

// Problem returns the error that keeps a topic's delayed events from being published when they are due, or nil.
func (p *Publisher) Problem(name broker.TopicName) error { return p.failing.problem(name) }
