// Package pubsub is the building block that publishes events to topics, and passes the
// events of subscribed topics to the app.
//
// An event is acknowledged to the broker only when it is handled, is a dead letter, or is reported
// as dropped: see settle. Until then it is retried, by the broker or by the sidecar: see decide.
package pubsub

import (
	"context"
	"errors"
	"log/slog"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/internal/daprtest/keptapp"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/discovery"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventtarget"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/nearmiss"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/receiving"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/join/sessions"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/observability/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/scaling/limiter"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/testapi"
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
	Targets eventtarget.Routes
	// Sessions are those of "dapr run --join". It is nil unless the sidecar has opted in.
	Sessions *sessions.Registry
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
	Scheduler      Scheduler
	WhyNoScheduler string
	// Limiter counts the limits of subscriptions, and ends with the block. Nil means that they apply to this sidecar alone.
	Limiter *limiter.Limiter
	// Kept is nil unless the sidecar shows the data of a stopped app.
	Kept *keptapp.App
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	// Test is used if Hooks is nil.
	//
	// Deprecated: The sidecar sets Hooks.
	Test *testapi.Mode
	// Symptoms gets what fails. It may be nil.
	Symptoms *diagnostics.Recorder
}

// Block publishes and receives events. All errors of its operations are
// *apierror.Error. It is safe for concurrent use.
type Block struct {
	o             Options
	log           *slog.Logger
	metrics       *metrics
	brokers       *component.Set[*broker]
	subscriptions subscriptions
	watchers      watchers
	running       runningConsumers
	statuses      receiving.List
	ignored       ignoredWarnings
	trackers      trackers
	failing       failingTopics
	// listing asks the app for its subscriptions. It is nil if the app is not asked.
	listing *discovery.Question
	// publishSpelling and subscriptionSpelling check the names in metadata.
	publishSpelling, subscriptionSpelling *nearmiss.Checker
	// dropLogLimit keeps a subscription whose rules filter a busy topic from flooding the log.
	dropLogLimit *rate.Limiter
	// omittedLog and originLog rate-limit the warnings about metadata that does not reach the app.
	omittedLog, originLog rate.Sometimes
	// onBulkTopicEvent remembers which name a gRPC app has for it.
	onBulkTopicEvent *app.Renamed[*runtimev1.TopicEventBulkRequest, runtimev1.TopicEventBulkResponse]
	// shutdown is canceled when the sidecar shuts down, which ends all streams.
	shutdown      context.Context //nolint:containedctx // it ends with the block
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
	o.Hooks = testhooks.Or(o.Hooks, o.Test)
	if o.SetReady == nil {
		o.SetReady = func(string) {}
	}
	if o.Limiter == nil {
		o.Limiter = limiter.New(nil, nil, nil)
	}
	if o.AfterGrace == nil {
		o.AfterGrace = func(grace time.Duration, cut func()) { time.AfterFunc(grace, cut) }
	}
	b := &Block{o: o, log: telemetry.Scope(o.Log, "dapr.runtime.pubsub"), metrics: newMetrics(o.Metrics, o.Namespace)}
	b.listing = b.newListing()
	b.publishSpelling = nearmiss.New(b.log, publishMetadata)
	b.subscriptionSpelling = nearmiss.New(b.log, subscriptionMetadata)
	b.dropLogLimit = rate.NewLimiter(10, 1000)
	b.omittedLog.Interval = time.Minute
	b.originLog.Interval = time.Minute
	b.onBulkTopicEvent = app.NewRenamed[*runtimev1.TopicEventBulkRequest, runtimev1.TopicEventBulkResponse](
		runtimev1.AppCallback_OnBulkTopicEvent_FullMethodName, runtimev1.AppCallbackAlpha_OnBulkTopicEventAlpha1_FullMethodName)
	o.Symptoms.SetSubscriptions(b.listProgress)
	o.Symptoms.AddSource(b.idleSubscriptions)
	o.Symptoms.AddSource(b.strandedEvents)
	b.subscriptions.changed = make(chan struct{})
	b.shutdown, b.beginShutdown = context.WithCancel(context.Background())
	b.brokers = component.NewSet(component.Kind[*broker]{
		Category: "pubsub", Check: Drivers.Check, Open: b.openBroker, Capabilities: (*broker).capabilities, Log: b.log,
	})
	if o.App != nil {
		o.SetReady("the app does not receive events yet")
	}
	return b
}

// Components returns the owner of the components of type "pubsub.*".
func (b *Block) Components() component.Owner { return b.brokers }

// CheckResource returns an error if the resource is a Subscription with a rule that is
// not valid.
func (b *Block) CheckResource(r resource.Resource) *resource.Error {
	s, ok := r.(*resource.Subscription)
	if !ok {
		return nil
	}
	_, err := newSubscription(s.Spec, declaredType)
	wrong, ok := errors.AsType[*fieldError](err)
	if !ok {
		return nil
	}
	at := s.At(wrong.field)
	return &resource.Error{File: at.File, Line: at.Line, Kind: s.Kind, Name: s.Name(), Field: wrong.field, Message: wrong.message}
}

// Apply replaces the declared subscriptions.
func (b *Block) Apply(_ context.Context, set *resource.Settings) error {
	var declared []*subscription
	for _, r := range resource.Select[*resource.Subscription](set.Resources) {
		s, err := newSubscription(r.Spec, declaredType)
		if err != nil {
			return err // CheckResource has removed those with a mistake
		}
		s.source = r.Source.String()
		s.unscoped = len(r.Scopes) == 0
		declared = append(declared, s)
	}
	b.subscriptions.setDeclared(declared)
	b.awaitTargets(declared)
	b.ignored.setBrokers(set)
	b.warnIgnored()
	return nil
}

// EndStreams ends the subscriptions of streams, which would otherwise keep the server
// from stopping.
func (b *Block) EndStreams() { b.beginShutdown() }

// open returns the broker with the name. The caller must release it.
func (b *Block) open(name string) (*component.Instance[*broker], error) {
	if name == "" {
		return nil, errNoName()
	}
	br, err := b.brokers.Get(name)
	if err != nil {
		return nil, component.Explain(err, errNotReady, nil, errNotFound)
	}
	return br, nil
}
