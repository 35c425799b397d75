// Package delivery takes events from a broker to the app, an actor or a workflow.
//
// An event passes through the files in this order: consumer.go reads the event from the broker. memory.go, slots.go and
// limits.go make it wait for memory, for a slot in this sidecar's concurrency limit, and for permits of the limits that
// all replicas share. attempt.go sends it through one of the files send*.go. After a failure, retry.go decides whether
// the sidecar or the broker retries. Only settle.go acknowledges the event.
package delivery

import (
	"context"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/resource/resourcecheck"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/discovery"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// Options configures a Manager with the subscriptions, the recipients of their events, and the limits of delivery. A
// field without a comment here that pubsub.Options also has is documented there.
type Options struct {
	// App, Targets (actors and workflows) and Sessions (of "dapr run --join") get the events. Each may be nil.
	App      *app.Channel
	Targets  events.Routes
	Sessions *join.Registry

	// Subscriptions has the app's subscriptions. Reconcile starts and stops consumers as they change.
	Subscriptions *subscription.Set
	// Listing asks the app for its subscriptions again. Listing is nil if the app is never asked.
	Listing *discovery.Question

	AppConcurrency int
	Limiter        *limiter.Limiter
	Grace          time.Duration
	AfterGrace     func(grace time.Duration, cut func())

	// Load slows deliveries down to what the components carry. It may be nil.
	Load *admission.Load

	Report *Reporter
	Tap    Tap
	Hooks  testhooks.Hooks
}

// Tap shows arriving events to users who watch a topic. The methods are called concurrently, and must not block.
type Tap interface {
	// AddSubscriber notes that a consumer of the topic runs, until remove is called.
	AddSubscriber(name broker.TopicName) (remove func())
	// Received shows an event to the users who watch its topic. It is called before the first attempt to deliver the
	// event.
	Received(name broker.TopicName, e *envelope.CloudEvent)
}

// Manager creates the consumers of a sidecar, and knows the running ones. It is safe for concurrent use.
type Manager struct {
	o          Options
	caller     *appCaller
	running    runningConsumers
	statuses   driverreport.Receivers
	trackers   trackers
	broadcasts broadcasts
	// memory is shared by the events of all consumers. It is nil without a memory limit.
	memory *eventmemory.Pool
	// spelling warns of misspelled names in the metadata of a subscription.
	spelling *nearmiss.Checker
}

// NewManager returns a Manager without consumers.
func NewManager(o Options) *Manager {
	if o.AfterGrace == nil {
		o.AfterGrace = func(grace time.Duration, cut func()) { time.AfterFunc(grace, cut) }
	}
	return &Manager{
		o: o, caller: newAppCaller(o.App, o.Report.Log), spelling: nearmiss.New(o.Report.Log, resourcecheck.SubscriptionKeys),
		memory: eventmemory.NewPool(o.Load.Share(memory.Events), o.Load.Memory()), broadcasts: broadcasts{all: make(map[broadcastKey]*broadcast)},
	}
}

// Describe adds to the sidecar's metadata why subscriptions cannot receive events.
func (m *Manager) Describe(res *runtimev1.GetMetadataResponse) { m.statuses.Describe(res) }

// Arrival is a parsed event with its place in the broker's order of delivery, which bulk requests to the app preserve.
type Arrival struct {
	*envelope.CloudEvent
	// number is the event's sequence number in the order in which the driver has delivered the consumer's events.
	number uint64
	// source is the driver's batch in which the event arrived, or nil.
	source *broker.DriverBatch
}

// Sender passes an event to the app and waits for the response. A nil error means that the app has processed the event.
// The statuses DROP and RETRY are returned as errDropped and errRetry, and an unreachable app as errAppUnavailable.
type Sender func(ctx context.Context, s *subscription.Subscription, path string, e Arrival) error
