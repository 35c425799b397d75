// Package scheduler keeps jobs and reminders, and fires them at their times. It serves Dapr's scheduler protocol.
//
// All jobs are in memory, and a Store persists them. A change by a client takes effect, and is acknowledged, after
// the store has it. The progress of a job is stored shortly after the result of its firing, so a crash can repeat
// firings but loses none.
package scheduler

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"
	_ "time/tzdata" // the image and Windows have no time zones

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	defaultMemory = 2 << 30
	// streamWorkers spare a call the growth of a new goroutine's stack. When all are busy, it gets a new one.
	streamWorkers = 64
)

var errNotServing = status.Error(codes.Unavailable, "this scheduler does not lead, or is stopping; try again")

// Options are the optional settings of a Scheduler.
type Options struct {
	// Clock gives all due times. The default is the real one.
	Clock clock.Clock
	// Log is silent by default.
	Log *slog.Logger
	// Metrics gets the scheduler's metrics, unless it is nil.
	Metrics prometheus.Registerer
	// Authorize says whether the caller in ctx may act as an app. An error without a gRPC status becomes
	// PermissionDenied. Without this function, everyone may.
	Authorize func(ctx context.Context, namespace, appID string) error
	// GuardReminders keeps an app from reading, replacing and deleting a reminder that another app has registered,
	// unless it has a stream for the actor type. It protects only as far as Authorize checks who an app is.
	GuardReminders bool
	// Address is the host and port that WatchHosts names. Without it, WatchHosts returns Unimplemented, and
	// sidecars use the addresses that they were given.
	Address string
	// MaxMemory is the limit for all jobs together, in bytes. The default is 2 GiB.
	MaxMemory int64
	// MaxNamespaceMemory is a quota for each namespace, in bytes. With or without it, a namespace takes no new jobs
	// at about 90 % of what the others leave. The reminders of workflows have a limited reserve beyond that, and
	// imported jobs have no quota.
	MaxNamespaceMemory int64
	// Notes keep which app hosts an actor type, and when the data was restored, unless they are nil.
	Notes Notes
	// HasScaler says that autoscalers can query the demand of apps.
	HasScaler bool
	// WakeAfterRestore, unless it is 0, makes each app active after the data was created or restored, until a sidecar
	// has restored the timers of its workflows, or has been connected for this long without working on that. It needs
	// Notes, and should be above a minute, which is how often sidecars check for a restore.
	WakeAfterRestore time.Duration
	// WakesOnCall says whether the calls that another namespace holds for an app are its demand. Without this
	// function, they never are.
	WakesOnCall func(ctx context.Context, namespace, appID string) (bool, error)
}

// A Scheduler is the server of Dapr's service Scheduler. Its calls wait while Run loads the jobs, and return
// Unavailable while Run does not run.
type Scheduler struct {
	schedulerv1.UnimplementedSchedulerServer

	store   Store
	options Options
	metrics *metrics

	mu      sync.Mutex
	engine  *engine       // of the current Run, or nil
	started chan struct{} // closed and replaced when Run begins
}

// New returns a Scheduler that does nothing until Run.
func New(store Store, o Options) *Scheduler {
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.MaxMemory = cmp.Or(o.MaxMemory, defaultMemory)
	s := &Scheduler{store: store, options: o, started: make(chan struct{})}
	s.metrics = newMetrics(o.Metrics, s.current)
	return s
}

// ServerOptions returns what a gRPC server for a Scheduler needs: the limit for a request, and pings that end the
// streams of a sidecar that is paused or cut off, so that its firings go to another one.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(schedulerapi.MaxRequestSize),
		grpc.StaticStreamWindowSize(schedulerapi.StreamWindow), grpc.StaticConnWindowSize(schedulerapi.ConnWindow),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: deadpeer.PingAfter, Timeout: deadpeer.PingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	}
}

// Run loads all jobs and fires them. When ctx ends, it ends all streams, stores the progress and returns nil.
// Otherwise it returns the store's error, such as ErrNotLeader. It may be called again after it has returned,
// as for each term of a leader.
func (s *Scheduler) Run(ctx context.Context) error {
	e := newEngine(s.store, s.options, s.metrics)
	s.mu.Lock()
	if s.engine != nil {
		s.mu.Unlock()
		return errors.New("the scheduler runs already")
	}
	s.engine = e
	close(s.started)
	s.started = make(chan struct{})
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.engine = nil
	}()
	return e.run(ctx)
}

// WaitReady waits until a Run has loaded the jobs, or ctx ends.
func (s *Scheduler) WaitReady(ctx context.Context) error {
	for {
		s.mu.Lock()
		started := s.started
		s.mu.Unlock()
		if _, err := s.serving(ctx); err == nil {
			return nil
		}
		select {
		case <-started:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Status describes a scheduler at one moment.
type Status struct {
	// Jobs counts all jobs and reminders, and Streams the open calls of WatchJobs.
	Jobs, Streams int
	// Waiting counts the firings that are due but not sent, and Unanswered those that are sent.
	Waiting, Unanswered int
	// Unstored counts the jobs whose progress the store does not have yet.
	Unstored int
	// Next is the earliest time at which another job is due, or zero.
	Next time.Time
}

// Status fires what is due by the clock, and then describes the scheduler.
func (s *Scheduler) Status(ctx context.Context) (Status, error) {
	e, err := s.serving(ctx)
	if err != nil {
		return Status{}, err
	}
	e.fireDue()
	return e.status(), nil
}

func (s *Scheduler) current() *engine {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.engine
}

func (s *Scheduler) serving(ctx context.Context) (*engine, error) {
	e := s.current()
	if e == nil {
		return nil, errNotServing
	}
	select {
	case <-e.loaded:
	case <-e.stopped:
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if e.isStopped() {
		return nil, errNotServing
	}
	return e, nil
}
