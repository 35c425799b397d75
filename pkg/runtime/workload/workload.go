// Package workload is a sidecar's part in scaling by demand. It reports the app's work to the scheduler, holds calls
// for apps without replicas until those have woken, and learns from the responses whether the namespace is full.
package workload

import (
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	"k8s.io/utils/lru"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Scheduler is the connection to the scheduler. *schedulerclient.Client implements it. The Tracker calls it from many
// goroutines, and no method blocks.
type Scheduler interface {
	// Conn returns an open connection to a scheduler that serves, or nil.
	Conn() grpc.ClientConnInterface
	// Reconnected returns a channel that has a value after a connection has opened.
	Reconnected() <-chan struct{}
}

// Options configure a Tracker. All fields are required.
type Options struct {
	// App identifies this sidecar's app to the scheduler.
	App schedulerapi.App
	// Sidecar tells the replicas of the app apart. It is the name that the streams of Scheduler have.
	Sidecar   string
	Scheduler Scheduler
	// WakeOnCall says that invocations and actor calls wake this app.
	WakeOnCall bool
	// Holder says that the sidecar only stands in for the app, so it leaves alone what the app has announced.
	Holder bool
	// WakeTimeout is how long a call of another app is held. With 0, none is.
	WakeTimeout time.Duration
	Log         *slog.Logger
}

// Tracker counts the work of a sidecar, and reports it while Run runs. It is safe for concurrent use. The methods of a
// nil Tracker do nothing, which suits a sidecar without a scheduler.
type Tracker struct {
	o Options

	running atomic.Int64
	// touched says that there was work since the last sample.
	touched atomic.Bool
	// began has a value after touched was set, urgent after a change that is reported at once, and asked when Full
	// needs a new response.
	began, urgent, asked chan struct{}
	sources              []func() (queued, running int)
	backlogs             []func() map[string]int

	// shared lets concurrent calls ask the scheduler, or probe an app, only once.
	shared singleflight.Group
	// found has the last responses of schedulerapi.FindWakeup, by target.
	found *lru.Cache
	// quota is the last response to a report. It is never nil.
	quota atomic.Pointer[quota]

	mu sync.Mutex
	// held counts the calls that wait for each app, and allHeld is their sum.
	held    map[schedulerapi.App]int
	allHeld int
	// missed has the apps for which workflow steps wait, with the time until which that is reported.
	missed map[schedulerapi.App]time.Time
	// actorTypes are all that the app has had, sorted. announced says that the scheduler knows them.
	actorTypes []string
	announced  bool

	// The other fields belong to Run.

	// last is the last report that the scheduler has responded, at lastAt. unsure says that it may have another one.
	last   schedulerapi.Report
	lastAt time.Time
	unsure bool
	// activeAt is when a sample has last found touched set.
	activeAt time.Time
	// refused says that the scheduler takes no reports of this sidecar.
	refused bool
}

// New returns a Tracker.
func New(o Options) *Tracker {
	o.App.Namespace = cmp.Or(o.App.Namespace, "default")
	t := &Tracker{
		o: o, began: make(chan struct{}, 1), urgent: make(chan struct{}, 1), asked: make(chan struct{}, 1),
		found: lru.New(maxApps), held: make(map[schedulerapi.App]int), missed: make(map[schedulerapi.App]time.Time),
	}
	t.quota.Store(&quota{replaced: make(chan struct{})})
	return t
}

// Begin counts one piece of work as running, until End.
func (t *Tracker) Begin() {
	if t != nil {
		t.running.Add(1)
		t.Touch()
	}
}

// End ends what Begin has begun.
func (t *Tracker) End() {
	if t != nil {
		t.Touch()
		t.running.Add(-1)
	}
}

// Touch says that there is work. The app then counts as busy for at least a second, and for as long as a source has work.
func (t *Tracker) Touch() {
	if t != nil && !t.touched.Load() {
		t.touched.Store(true)
		goroutine.Wake(t.began)
	}
}

// AddSource adds work that a part counts itself. An idle sidecar does not ask, so the part calls Touch when it gets
// work. load must not block. Call AddSource before Run.
func (t *Tracker) AddSource(load func() (queued, running int)) {
	if t != nil {
		t.sources = append(t.sources, load)
	}
}

// AddBacklog adds work that waits in this sidecar for other apps of its namespace, and counts as their demand. backlog
// returns it by app ID, and must not block. Call AddBacklog before Run.
func (t *Tracker) AddBacklog(backlog func() map[string]int) {
	if t != nil {
		t.backlogs = append(t.backlogs, backlog)
	}
}
