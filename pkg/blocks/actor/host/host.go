// Package host runs the turns of the actors that placement gives to this sidecar, and passes the calls of
// all other actors to their sidecars. It knows nothing of the app: a Handler runs each turn.
//
// Each active actor has a mailbox. Calls wait there in order of arrival, and run on the goroutine of their
// caller. An idle actor has no goroutine and no timer.
package host

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Defaults of Settings, which match Dapr's.
const (
	DefaultIdleTimeout = time.Hour
	DefaultMaxDepth    = 32
)

// Defaults of Options.
const (
	maxActive  = 1_000_000
	maxWaiting = 10_000
)

// Actor names an actor.
type Actor = peer.Actor

// Call is a call of a method, a reminder or a timer.
type Call struct {
	Actor
	// Request has the name of the method as its Path, and no Body. For a reminder or a timer it may be nil. A
	// Handler always gets one, with a Header, and may change it.
	Request *app.Request
	// Reminder is set for a reminder, and with IsTimer for a timer. Its actor must be that of the call.
	Reminder *internalsv1.Reminder
	// Callback is the name of a timer's callback.
	Callback string
	// Caller is set by the Host.
	Caller Caller
}

// Caller is the app that has made a call.
type Caller struct {
	// AppID and Namespace are from the certificate, if there is one. Otherwise they are what another sidecar says,
	// and may be empty.
	AppID, Namespace string
	// Remote says that the call comes from another sidecar.
	Remote bool
	// ID is the identity in the certificate of that sidecar, or nil without mTLS.
	ID *security.ID
}

// Handler runs the actors of a type. The Host calls it from many goroutines, but for one actor only once at a
// time, except for reentrant turns. Its methods must return soon after ctx has ended.
type Handler interface {
	// Turn runs a call. The Host reads the whole body of the response, which may be nil for a reminder or a
	// timer. Declared retries repeat a method after any error but a Permanent one, and match its status if it wraps
	// a resiliency.StatusError. The built-in retries repeat a call only after ErrNotRun and the errors of app.NotSent.
	// After any other error without a status, the turn may still run: see Outlast and InTurn.
	Turn(ctx context.Context, c *Call) (*app.Response, error)
	// Deactivate makes the app forget an actor. The actor can still use its state. If ctx ends, or the error
	// wraps ErrNotRun, the app may remember an outdated state, so Deactivate is called again before the next turn.
	// Unless the result Confirms the deactivation, Deactivate is called with the reason Stale when the actor returns from
	// another host. The app may then not have the actor, and its writes are discarded, except during Activating.
	// An instance that has cached no earlier state may stay.
	Deactivate(ctx context.Context, a Actor, why Reason) error
}

// Settings configures an actor type.
type Settings struct {
	// IdleTimeout is the time after an actor's last turn at which it is deactivated. 0 means DefaultIdleTimeout.
	IdleTimeout time.Duration
	// DrainTimeout is how long the running turn of an actor that must leave may go on. 0 cancels it at once.
	DrainTimeout time.Duration
	// RoundTimeout limits DrainTimeout if a round of placement waits for the turn, because the next host takes no part in
	// a handover. 0 means no further limit.
	RoundTimeout time.Duration
	// Reentrant lets a call enter at once if it has the ReentrancyHeader of the running turn.
	Reentrant bool
	// MaxDepth limits the reentrant turns of one actor. 0 means DefaultMaxDepth.
	MaxDepth int
	// Concurrent gives the type no mailboxes, and the other settings no meaning. Handler.Turn runs at once, beside
	// other calls of the actor, with the context of its caller, and its response must have no Body. It is never cut
	// off, and Handler.Deactivate is never called: see Resident.
	Concurrent bool
	// Unplaced lets a concurrent type take all calls of other sidecars, wherever placement has the actor, and without
	// Options.Authorize. See CallAt.
	Unplaced bool
}

// Placement says where actors live. *placementclient.Client implements it. The Host calls it from many goroutines, for
// each call of an actor. Its callbacks must call Host.Moved and Host.Lost.
type Placement interface {
	// Lookup returns the host of an actor. It blocks while the actor moves or there are no tables. If ctx or a timeout ends
	// that wait, the error wraps placementclient.ErrMoving or ErrNoPlacement. For a type without hosts, it wraps ErrNoHost.
	Lookup(ctx context.Context, actorType, id string) (placementclient.Host, error)
	// Owns reports whether this sidecar may begin a turn of an actor. It must not block. After true, the loss of the actor
	// must lead to a call of Host.Moved or Host.Lost.
	Owns(actorType, id string) bool
	// Serving returns nil while the sidecar has valid tables, and otherwise an error that wraps
	// placementclient.ErrNoPlacement. It must not block.
	Serving() error
}

var _ Placement = (*placementclient.Client)(nil)

// Options configure a Host. AppID, Placement and State are required.
type Options struct {
	// AppID and Namespace identify this sidecar's app. An empty Namespace means "default".
	AppID, Namespace string
	Placement        Placement
	State            *fenced.Store
	// Peers configures the connections to other sidecars. Its MaxBodySize also limits the response of an actor.
	Peers peer.ClientOptions
	// Registry is the directory of package instances, which has the secrets of this user's sidecars by the address
	// that they report to placement. It may be empty.
	Registry string
	// Authorize may refuse a call of an actor of this sidecar, before it enters the mailbox. It must not change the
	// call. It may be nil.
	Authorize func(ctx context.Context, c *Call) error
	// Unanswered is called when a call of another sidecar has ended without a response. It must not block, and may be nil.
	Unanswered func(placementclient.Host)
	// AllowsRetry reports whether the failure policy of a call's reminder allows any retry. It may block, and nil means yes.
	AllowsRetry func(ctx context.Context, c *Call) bool
	// Rules are the declared policies. They may be nil.
	Rules *resiliency.Rules
	// MaxActive limits the active actors, and MaxWaiting the calls in one mailbox. 0 means 1,000,000 and 10,000.
	MaxActive, MaxWaiting int
	// Clock measures how long actors are idle. Nil means the real one.
	Clock clock.Clock
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	// Log may be nil.
	Log *slog.Logger
}

// Host hosts and calls actors. It is safe for concurrent use.
type Host struct {
	o                       Options
	peers                   *peer.Client
	secrets                 secrets
	caller, callerNamespace []string // the values of headers
	turnPrefix              string   // makes the names of turns unique among sidecars
	// windows has the *admission.Window for the firings of each hosted type.
	windows sync.Map

	background context.Context //nolint:containedctx // of deactivations; ends with Close
	stop       context.CancelFunc
	sweeping   sync.Once
	sweeper    sync.WaitGroup
	wake       chan struct{} // makes the sweeper check the idle actors
	working    sync.WaitGroup

	// mu protects the following fields, and all types, mailboxes and turns. Nobody waits while holding it.
	mu        sync.Mutex
	types     map[string]*actorType
	mailboxes int
	turns     map[string]*turn // the running ones, by name
	overruns  map[Actor][]*overrun
	lastTurn  uint64
	naming    naming
	cleanup   cleanupQueue
	handover  handover
	// predecessors has the handovers to this sidecar, by their ids.
	predecessors map[string]*predecessor
	// storePausedUntil is the end of the last storePause.
	storePausedUntil time.Time
	closed           bool
}

// actorType has the actors of one type. It stays after Unregister, with those that the app may still remember.
type actorType struct {
	name      string
	hosted    bool
	settings  Settings
	handler   Handler
	mailboxes map[string]*mailbox
	idle      idleList
	active    int
	pending   int
}

// New returns a Host without types. End it with Close.
func New(o Options) *Host {
	o.Namespace = cmp.Or(o.Namespace, "default")
	o.MaxActive, o.MaxWaiting = cmp.Or(o.MaxActive, maxActive), cmp.Or(o.MaxWaiting, maxWaiting)
	if o.Peers.MaxBodySize <= 0 {
		o.Peers.MaxBodySize = defaults.MaxBodySize
	}
	if o.State == nil { // its actors cannot use state
		o.State = fenced.New(nil)
	}
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	if o.Log == nil {
		o.Log = telemetry.Discard()
	}
	h := &Host{
		o: o, peers: peer.NewClient(o.Peers), secrets: secrets{dir: o.Registry},
		caller: []string{o.AppID}, callerNamespace: []string{o.Namespace}, turnPrefix: rand.Text()[:hostPrefixLength],
		wake: make(chan struct{}, 1), types: make(map[string]*actorType), turns: make(map[string]*turn),
		overruns: make(map[Actor][]*overrun), predecessors: make(map[string]*predecessor),
	}
	h.background, h.stop = context.WithCancel(context.Background())
	return h
}

// Register hosts a type, or replaces its settings and its handler. Call it before placement learns of the type.
// After Close it has no effect.
func (h *Host) Register(name string, s Settings, handler Handler) {
	if s.IdleTimeout <= 0 {
		s.IdleTimeout = DefaultIdleTimeout
	}
	if s.MaxDepth <= 0 {
		s.MaxDepth = DefaultMaxDepth
	}
	if s.RoundTimeout <= 0 {
		s.RoundTimeout = s.DrainTimeout + stallTimeout
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	t := h.types[name]
	if t == nil {
		t = &actorType{name: name, mailboxes: make(map[string]*mailbox)}
		h.types[name] = t
	}
	t.hosted, t.settings, t.handler = true, s, handler
	h.sweeping.Do(func() { h.sweeper.Go(h.sweep) })
	h.wakeSweeper()
}

// Unregister stops hosting types, and drains and deactivates their actors. Waiting and later calls go to the
// actor's next host. When ctx ends, it cancels the turns that still run, and the deactivations go on in the
// background.
func (h *Host) Unregister(ctx context.Context, names ...string) {
	h.mu.Lock()
	var all []*ending
	for _, name := range names {
		if t := h.types[name]; t != nil {
			t.hosted = false
			for _, m := range t.mailboxes {
				all = append(all, h.evict(m, Stopped, t.settings.DrainTimeout))
			}
		}
	}
	h.mu.Unlock()
	if len(all) > 0 {
		defer h.rush()()
	}
	h.release(ctx, func(actorType, _ string) bool { return slices.Contains(names, actorType) })
	if left := h.await(ctx, all); left > 0 {
		h.o.Log.Warn("the time to deactivate the actors is over, so their running turns are aborted, and other replicas no longer wait for them. At a shutdown, --dapr-graceful-shutdown-seconds sets it, or DAPR_GRACE_PERIOD for dapr run", "actors", left)
	}
}

// Close unregisters all types, and waits until ctx ends for their actors. Then it ends the work in the background
// and closes the connections.
func (h *Host) Close(ctx context.Context) error {
	h.mu.Lock()
	h.closed = true
	names := make([]string, 0, len(h.types))
	for name := range h.types {
		names = append(names, name)
	}
	h.mu.Unlock()
	h.Unregister(ctx, names...)

	h.mu.Lock()
	h.cleanup.closed = true
	h.mu.Unlock()
	defer context.AfterFunc(ctx, h.stop)()
	h.working.Wait()
	h.closeState()
	h.stop()
	h.sweeper.Wait()
	return h.peers.Close()
}

// Hosts reports whether a type is registered.
func (h *Host) Hosts(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.types[name]
	return t != nil && t.hosted
}

// Active reports whether an actor is active on this sidecar, or is being reset before its activation.
func (h *Host) Active(a Actor) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.find(a)
	return m != nil && (m.active || m.reset != nil)
}

// find returns the mailbox of an actor, or nil.
func (h *Host) find(a Actor) *mailbox {
	if t := h.types[a.Type]; t != nil {
		return t.mailboxes[a.ID]
	}
	return nil
}

// Count has the actor and call counts of a type.
type Count struct {
	Type string
	// Active is the number of active actors, and Pending that of the calls that wait or run.
	Active, Pending int
}

// Counts returns the registered types, sorted by name.
func (h *Host) Counts() []Count {
	resident := make(map[string]int)
	for name, r := range h.residents() {
		resident[name] = r.Count(name)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make([]Count, 0, len(h.types))
	for _, t := range h.types {
		if t.hosted {
			all = append(all, Count{Type: t.name, Active: t.active + resident[t.name], Pending: t.pending})
		}
	}
	slices.SortFunc(all, func(a, b Count) int { return cmp.Compare(a.Type, b.Type) })
	return all
}

// Info describes an active actor.
type Info struct {
	Actor
	// Pending is the number of calls that wait or run.
	Pending int
	// IdleSince is the end of the last turn. It is zero if the actor is not idle.
	IdleSince time.Time
}

// List returns the active actors of a type, or of all types for "", sorted by type and id.
func (h *Host) List(actorType string) []Info {
	var all []Info
	h.mu.Lock()
	for _, t := range h.types {
		if actorType != "" && t.name != actorType {
			continue
		}
		for _, m := range t.mailboxes {
			if m.active {
				all = append(all, Info{Actor: m.actor(), Pending: len(m.running) + len(m.waiting), IdleSince: m.idleSince})
			}
		}
	}
	h.mu.Unlock()
	slices.SortFunc(all, func(a, b Info) int { return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID)) })
	return all
}

// get is h.Get for a name in canonical form, without converting it.
func get(h http.Header, canonical string) string {
	if values := h[canonical]; len(values) > 0 {
		return values[0]
	}
	return ""
}
