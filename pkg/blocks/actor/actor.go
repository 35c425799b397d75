// Package actor is the building block for actors: objects with an id and their own state, which get one call at
// a time.
//
// Block has the API, learns from the app which types it hosts, and passes each turn to the app. Package host has
// the mailboxes and finds an actor's sidecar, and package fenced keeps the state.
package actor

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient/selfcheck"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Ref names an actor.
type Ref = host.Actor

// Options configures a Block. AppID, Store, WaitApp, SetReady, CheckAccess, Log and Metrics are required.
type Options struct {
	// AppID and Namespace identify this sidecar's app. An empty Namespace means "default".
	AppID, Namespace string
	// App is nil if the app takes no calls. It can still host actors on a stream.
	App *app.Channel
	// Gate admits calls to App. While it is closed and does not drain, only the app itself can call its actors. It may be nil.
	Gate *app.Gate
	// SkipConfig keeps the block from requesting the actor types of an HTTP app.
	SkipConfig bool
	// AskOnlyWithStore delays that request until there is a store for actors, or the API for actors is used.
	AskOnlyWithStore bool
	// WaitApp returns when the app has begun to listen and is healthy, or, if alive is false, when it is not.
	// It fails when the context ends.
	WaitApp func(ctx context.Context, alive bool) error
	// SetReady receives the reason why the sidecar is not ready as a host of actors, or "". It must not block.
	SetReady func(reason string)
	// CheckAccess returns an error if the app's access rules deny a request of another app.
	CheckAccess func(ctx context.Context, appID string, req *app.Request) error

	// DialPlacement connects to placement. If it is nil, every operation fails.
	DialPlacement func(ctx context.Context) (*grpc.ClientConn, error)
	// ConnectAtOnce connects to placement even if the app neither hosts nor calls actors.
	ConnectAtOnce bool
	// Round is the timeout of a dissemination round of placement. 0 means 30 s.
	Round time.Duration
	// Address is HOST:PORT at which other sidecars reach this one.
	Address string
	// Replica identifies the app's process across restarts of its sidecar. If it is empty, Address does.
	Replica string
	// Peers configures the connections to other sidecars. Registry is the directory with the secrets of local sidecars.
	Peers    peer.ClientOptions
	Registry string
	// Scheduler keeps the reminders. It may be nil.
	Scheduler *schedulerclient.Client
	// Work counts the turns, and holds the calls of apps that are asleep. It may be nil.
	Work *workload.Tracker
	// WhyNoPlacement and WhyNoScheduler tell the user, in error messages, how to configure the missing service.
	WhyNoPlacement, WhyNoScheduler string
	Store                          fenced.Backend

	// MaxBodySize limits a response of the app, in bytes. 0 means 4 MiB.
	MaxBodySize int
	// Grace is how long the end of Run waits for deactivations.
	Grace time.Duration
	// Clock times timers and idle actors. Nil means the real one.
	Clock   clock.WithDelayedExecution
	Rules   *resiliency.Rules
	Tracer  *tracing.Tracer
	Log     *slog.Logger
	Metrics *telemetry.Metrics
	// Kept is nil unless the sidecar shows the data of a stopped app.
	Kept *testapi.KeptApp
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	// Symptoms records failed calls and reminders. It may be nil.
	Symptoms *diagnostics.Recorder
}

// Block hosts the app's actors, and calls those of all apps. It works while Run runs. All errors of its operations
// are *apierror.Error. It is safe for concurrent use.
type Block struct {
	o         Options
	log       *slog.Logger
	metrics   *metrics
	placement *placementclient.Client // nil if actors are turned off
	checker   *selfcheck.Checker
	host      *host.Host
	store     *fenced.Store
	timers    *timers

	reminderLog diagnostics.RetryLog

	// turns counts the turns that the app is running.
	turns atomic.Int64
	// cancelsMethods is set if the server that has declared the types tells a method when its request is closed.
	cancelsMethods atomic.Bool
	// knownJavaScript says that a reset has recognized the JavaScript SDK.
	knownJavaScript atomic.Bool

	// declared has the types that the app has declared most recently, also while they are not hosted.
	declared atomic.Pointer[map[string]*declaration]
	// storeless is set while they are not hosted, because there is no store for them.
	storeless atomic.Bool
	// configTried is closed after the first attempt to request the app's types, or if there is none to make.
	configTried chan struct{}
	// used is closed by use, at the first operation. delayed is set while AskOnlyWithStore waits for that.
	used    chan struct{}
	use     func()
	delayed atomic.Bool
	// unknownType and refused wake watch after an operation on an undeclared type and after a refused connection.
	unknownType chan chan struct{}
	refused     chan time.Time
	// left is closed at the end of Leave.
	left chan struct{}

	updating   chan struct{} // full while update runs
	background sync.WaitGroup

	mu sync.Mutex
	hosting
}

var (
	_ block.HTTP      = (*Block)(nil)
	_ block.GRPC      = (*Block)(nil)
	_ block.Describer = (*Block)(nil)
)

// New returns a Block. It opens no connection.
func New(o Options) *Block {
	o.Namespace, o.Round, o.MaxBodySize = cmp.Or(o.Namespace, "default"), cmp.Or(o.Round, 30*time.Second), cmp.Or(o.MaxBodySize, defaults.MaxBodySize)
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	b := &Block{
		o: o, log: telemetry.Scope(o.Log, "dapr.runtime.actors"), store: fenced.NewFor(o.Store, o.Address, o.Replica),
		configTried: make(chan struct{}), used: make(chan struct{}), left: make(chan struct{}), updating: make(chan struct{}, 1),
		unknownType: make(chan chan struct{}), refused: make(chan time.Time, 1),
	}
	if o.Hooks != nil { // the marker and the first checks would use up the faults that a test injects into its store
		b.store.SkipMarker()
	}
	b.use = sync.OnceFunc(func() { close(b.used) })
	b.declared.Store(new(map[string]*declaration))
	if o.DialPlacement == nil {
		return b
	}
	b.checker = b.newChecker()
	b.placement = placementclient.New(placementclient.Options{
		Dial: o.DialPlacement, Namespace: o.Namespace, AppID: o.AppID, Address: o.Address, Timeout: o.Round, Log: b.log, Metrics: o.Metrics,
		Moved:   func(ctx context.Context, moved func(actorType, id string) bool) { b.host.Moved(ctx, moved) },
		Lost:    func(reason error) { b.host.Lost(reason) },
		Changed: b.announce,
		Checker: b.checker,
	})
	b.host = host.New(host.Options{
		AppID: o.AppID, Namespace: o.Namespace, Placement: refreshingPlacement{b.placement, b}, State: b.store, Peers: o.Peers, Registry: o.Registry,
		Authorize: b.authorize, AllowsRetry: b.allowsRetry, Unanswered: b.suspectPeer, Rules: o.Rules, Clock: o.Clock, Hooks: o.Hooks, Log: b.log,
	})
	o.Work.AddSource(b.load)
	o.Symptoms.AddSource(b.host.Symptoms)
	o.Symptoms.AddSource(b.placementOutage)
	b.timers = newTimers(o.Clock, b.fireTimer)
	b.metrics = newMetrics(o.Metrics, b.host, b.timers)
	if b.starting = b.queriesApp(); !b.starting {
		close(b.configTried)
	}
	b.announce()
	return b
}

// ForPeers returns a handler for the calls of other sidecars that also serves the actors of this one.
func (b *Block) ForPeers(h peer.Handler) peer.Handler {
	if b.placement == nil {
		return h
	}
	return peer.WithActors(h, b.host)
}

// Describe implements block.Describer.
func (b *Block) Describe(res *runtimev1.GetMetadataResponse) {
	about := &runtimev1.ActorRuntime{RuntimeStatus: runtimev1.ActorRuntime_DISABLED, Placement: "placement: disconnected"}
	res.ActorRuntime = about
	if b.placement == nil {
		return
	}
	if !goroutine.IsClosed(b.configTried) && !b.delayed.Load() {
		about.RuntimeStatus, about.Placement = runtimev1.ActorRuntime_INITIALIZING, ""
		return
	}
	about.RuntimeStatus, about.HostReady = runtimev1.ActorRuntime_RUNNING, b.placement.Ready() && !b.storeless.Load()
	if b.placement.Connected() {
		about.Placement = "placement: connected"
	}
	for _, c := range b.host.Counts() {
		about.ActiveActors = append(about.ActiveActors, &runtimev1.ActiveActorsCount{Type: c.Type, Count: int32(c.Active)})
	}
	res.ActiveActorsCount = about.GetActiveActors() //nolint:staticcheck // older SDKs read it
}
