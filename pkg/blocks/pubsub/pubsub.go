// Package pubsub is the building block that publishes events to topics, and passes the events of subscribed topics to the app.
//
// This package has the APIs and the app's list of subscriptions. The packages below it do the rest, and
// docs/contributing/pubsub.md follows an event through them.
//
// An event is acknowledged to the broker only when the event is handled, is a dead letter, or is reported as dropped.
// Until then, the broker or the sidecar retries the event.
package pubsub

import (
	"context"
	"log/slog"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delayed"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/inspect"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/discovery"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Drivers lists the compiled-in drivers of brokers.
var Drivers = component.Registry[contrib.PubSub]{Settings: []string{
	contrib.ConcurrencyKey, contrib.RuntimeConsumerIDKey, "allowedTopics", "protectedTopics", "publishingScopes", "subscriptionScopes",
}}

// Options configures a Block. Namespace, App, MaxBodySize, SetReady and WhyAbsent are optional.
type Options struct {
	AppID string
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// App receives the events. Nil means that the app can only publish, subscribe
	// with a stream, and have subscriptions whose routes are all targets.
	App *app.Channel
	// AppConcurrency is the MaxConcurrency of App. Below 1, there is no limit.
	AppConcurrency int
	// Targets reaches the actors and workflows that rules name. It may be nil.
	Targets events.Routes
	// Sessions tracks the "dapr run --join" sessions. It is nil unless the sidecar has opted in.
	Sessions *join.Registry
	// MaxBodySize limits the app's list of subscriptions, in bytes.
	MaxBodySize int
	// OnlyDeclared says not to query the app for its subscriptions.
	OnlyDeclared bool
	// SetReady is called with the reason why the app does not receive events yet, and
	// with "" when it does.
	SetReady func(reason string)
	// WhyAbsent says why the app does not have a broker and what to change, or returns "".
	WhyAbsent func(name string) string
	// Grace is how long the app may process an event after its subscription has ended.
	Grace time.Duration
	// AfterGrace calls cut when that time is over. It must not block. Nil means time.AfterFunc.
	AfterGrace func(grace time.Duration, cut func())
	// WaitPaused blocks until the app is to get no events, or is to get them again, or until ctx ends. Streams have no
	// subscription in between. Nil means that there are no pauses.
	WaitPaused func(ctx context.Context, paused bool) error
	// Rules are the declared policies for publishing, and for calls of the app with events.
	Rules *resiliency.Rules
	// Tracer makes a span for each event that the app gets. It may be nil.
	Tracer  *tracing.Tracer
	Log     *slog.Logger
	Metrics *telemetry.Metrics
	// Scheduler keeps delayed events. If it is nil, WhyNoScheduler says why, and what to change.
	Scheduler      delayed.Scheduler
	WhyNoScheduler string
	// Limiter counts the limits of subscriptions, and ends with the block. Nil means that they apply to this sidecar alone.
	Limiter *limiter.Limiter
	// Kept is nil unless the sidecar shows the data of a stopped app.
	Kept *testapi.KeptApp
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	// Symptoms gets what fails. It may be nil.
	Symptoms *diagnostics.Recorder
}

// Block publishes and receives events. All errors of its operations are
// *apierror.Error. It is safe for concurrent use.
type Block struct {
	o             Options
	log           *slog.Logger
	metrics       *delivery.Metrics
	brokers       *component.Set[*broker.Broker]
	subscriptions *subscription.Set
	delivery      *delivery.Manager
	delayed       *delayed.Publisher
	watchers      inspect.Watchers
	ignored       ignoredWarnings
	brokerless    brokerless
	// firstApply is done when the first declared subscriptions have been applied.
	firstApply sync.Once
	// listing asks the app for its subscriptions. The field is nil if the app is never asked.
	listing *discovery.Question
	// publishSpelling warns of misspelled names in the metadata of a publish.
	publishSpelling *nearmiss.Checker
	// originLog rate-limits the warning about a publish that sets OriginKey.
	originLog rate.Sometimes

	// shutdown is canceled when the sidecar shuts down, which ends all streams.
	shutdown      context.Context //nolint:containedctx // the context ends with the block
	beginShutdown context.CancelFunc
}

var (
	_ block.ComponentOwner  = (*Block)(nil)
	_ block.HTTP            = (*Block)(nil)
	_ block.GRPC            = (*Block)(nil)
	_ block.Describer       = (*Block)(nil)
	_ block.ResourceChecker = (*Block)(nil)
	_ block.Applier         = (*Block)(nil)
	_ block.Receiver        = (*Block)(nil)
	_ block.Streamer        = (*Block)(nil)
	_ block.Closer          = (*Block)(nil)
)

// New returns a Block without brokers. Components opens them.
func New(o Options) *Block {
	if o.SetReady == nil {
		o.SetReady = func(string) {}
	}
	if o.Limiter == nil {
		o.Limiter = limiter.New(nil, nil, nil)
	}
	b := &Block{o: o, log: telemetry.Scope(o.Log, "dapr.runtime.pubsub"), metrics: delivery.NewMetrics(o.Metrics, o.Namespace)}
	b.listing = b.newListing()
	b.publishSpelling = nearmiss.New(b.log, publishMetadata)
	b.originLog.Interval = time.Minute
	b.subscriptions = subscription.NewSet()
	reporter := delivery.NewReporter(b.log, b.metrics, o.Tracer, o.Symptoms)
	b.delivery = delivery.NewManager(delivery.Options{
		App: o.App, Targets: o.Targets, Sessions: o.Sessions, Subscriptions: b.subscriptions, Listing: b.listing,
		AppConcurrency: o.AppConcurrency, Limiter: o.Limiter, Grace: o.Grace, AfterGrace: o.AfterGrace,
		Report: reporter, Tap: &b.watchers, Hooks: o.Hooks, Load: o.Rules.Admission(),
	})
	b.delayed = delayed.NewPublisher(delayed.Options{
		AppID: o.AppID, Namespace: o.Namespace, Scheduler: o.Scheduler, WhyNoScheduler: o.WhyNoScheduler,
		Open: b.openForDueEvent, Hooks: o.Hooks, Report: reporter,
	})
	o.Symptoms.SetSubscriptions(b.delivery.ListProgress)
	o.Symptoms.AddSource(b.idleSubscriptions)
	o.Symptoms.AddSource(func(ctx context.Context) []symptom.Symptom {
		return inspect.StrandedEvents(ctx, b.delivery.Consumers())
	})
	b.shutdown, b.beginShutdown = context.WithCancel(context.Background())
	b.brokers = component.NewSet(component.Kind[*broker.Broker]{
		Category: "pubsub", Check: Drivers.Check, Open: b.openBroker, Capabilities: (*broker.Broker).Capabilities, Log: b.log,
	})
	if o.App != nil {
		o.SetReady("the app does not receive events yet")
	}
	return b
}

// Components returns the owner of the components of type "pubsub.*".
func (b *Block) Components() component.Owner { return b.brokers }

// EndStreams ends the subscriptions of streams, which would otherwise keep the server
// from stopping.
func (b *Block) EndStreams() { b.beginShutdown() }

// open returns the broker with the name. The caller must release it.
func (b *Block) open(name string) (*component.Instance[*broker.Broker], error) {
	if name == "" {
		return nil, errNoName()
	}
	br, err := b.brokers.Get(name)
	if err != nil {
		return nil, component.Explain(err, errNotReady, nil, errNotFound)
	}
	return br, nil
}

func (b *Block) openBroker(ctx context.Context, spec component.Spec) (*broker.Broker, error) {
	driver, err := Drivers.New(spec, component.DriverLog(b.log, spec))
	if err != nil {
		return nil, err
	}
	return broker.Open(ctx, driver, spec, broker.Options{
		AppID: b.o.AppID, Namespace: b.o.Namespace, Rules: b.o.Rules, Hooks: b.o.Hooks, AppStopped: b.o.Kept != nil,
		ObeysContext: Drivers.ObeysContext(spec), Observe: b.observePublish, Log: b.log,
	})
}

// Close implements block.Closer.
func (b *Block) Close(context.Context) error {
	b.o.Limiter.Close()
	return nil
}
