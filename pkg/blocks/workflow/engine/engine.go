// Package engine owns workflow instances. It runs their turns on a worker, commits each turn in one transaction, and
// then sends what the turn has asked for.
//
// Placement gives each instance to one sidecar, and the exported methods call that one. There, an instance with work
// has one goroutine, which takes whatever has arrived into the next turn. The store is the source of truth: after a crash
// or a restore, package recovery makes the owner send again what the history shows as unfinished.
//
// docs/contributing/workflow-engine.md has the states, the course of a turn and the invariants. In the code, begin at instance.
package engine

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/time/rate"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/access"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lifecycle"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retention"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/runqueue"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/unverified"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// Workers run the turns of instances. *workers.Pool implements it. The engine calls it from many goroutines, and only
// RunWorkflow may block.
type Workers interface {
	// RunWorkflow gives a turn to a worker, and blocks until that responds or ctx ends. The request shares its events
	// with the engine's record, so RunWorkflow must not change it, or use it after it has returned. The response belongs to
	// the engine, which changes it.
	//
	// A *matching.Error or a *workers.TooLargeError stalls the instance. After workers.ErrNoWorker, the turn waits
	// until Changes grows. After any other error, the engine tries the turn again with a backoff.
	RunWorkflow(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error)
	// MaxPayload returns the limit for a work item in bytes. An activity over it stalls its instance.
	MaxPayload() int
	// Changes returns a number that grows whenever a turn may find other workers than before. Stalled instances then try
	// again. The engine may hold its lock during the call, so Changes must not call the engine.
	Changes() uint64
	// Delayed describes the turn of an instance, if that has waited unusually long for a response.
	Delayed(instanceID string) (workers.Delay, bool)
}

// Activities runs activities in the background, and passes their results to Engine.Deliver. *activity.Runner implements
// it. The engine calls it from many goroutines. No method may block or wait for the engine.
type Activities interface {
	// Start runs an activity until its result is delivered, unless it runs already. An activity that can never run gets a
	// TaskFailed as its result. The task's event belongs to the history: Start may keep it, but must not change it.
	Start(t activity.Task)
	// Cancel gives up the activities of an instance that was terminated or purged. Those that no worker has yet do not run.
	Cancel(instanceID string)
	// Moved says which instances have left this sidecar. Their activities are not started or repeated from here, until
	// Start names them again. Those that run go on, and their results are delivered.
	Moved(gone func(instanceID string) bool)
	// Unfinished describes the started activities of an instance whose results are not delivered yet. If it returns
	// none while the engine waits for some, the engine eventually starts them again.
	Unfinished(instanceID string) []activity.Status
}

// Actors reaches the owners of instances. *host.Host implements it. The engine calls it from many goroutines.
type Actors interface {
	// Call runs Engine.Turn at the owner of an actor, which may be this sidecar, and blocks until that has responded. It
	// follows an actor that moves, and may change the header of the request. The response has its bytes in Data.
	//
	// The error wraps placementclient.ErrNoHost if no sidecar hosts the type. The engine does not repeat a call after an
	// error that failures.PermanentFromInstance accepts. After any other error, the call may have run.
	Call(ctx context.Context, c host.Call) (*app.Response, error)
	// Owns reports whether this sidecar hosts an actor at the moment. After true, a move of the actor must lead to
	// Engine.Release. The engine holds its lock during the call, so Owns must not block or call the engine.
	Owns(a host.Actor) bool
}

// Placement says whether an instance has an owner. *placementclient.Client implements it. The engine calls it from many
// goroutines, before a wait or a forced purge.
type Placement interface {
	// Lookup returns the host of an actor. It may block while the actor moves or there are no tables, until ctx ends. After
	// any error, the engine assumes that the instance has no owner, and uses the store directly.
	Lookup(ctx context.Context, actorType, id string) (placementclient.Host, error)
}

// Options configure an Engine. The fields up to Scheduler are required.
type Options struct {
	AppID, Namespace string
	Records          *record.Store
	Workers          Workers
	Activities       Activities
	Actors           Actors
	Placement        Placement
	Scheduler        recovery.Scheduler

	// Retention returns how long an instance is kept after it has ended with a status. If it is nil or returns false,
	// the instance stays until it is purged.
	Retention func(protos.OrchestrationStatus) (time.Duration, bool)
	// AwaitRedeliveries returns for how much longer brokers and the scheduler may repeat deliveries because of an outage,
	// or 0. It is called before retention purges an instance with delivery keys, and must not block. It may be nil.
	AwaitRedeliveries func() time.Duration
	// Access decides what other apps may do, and Signer signs and verifies. Both may be nil. With a Signer that can be on,
	// Records must keep the raw history.
	Access *access.Policies
	Signer *signing.Signer
	// AssignKey gives a start event its key with workflowkey.Set, or checks the one that it has inherited. It may be nil.
	AssignKey func(ctx context.Context, start *protos.HistoryEvent)
	// MaxRunning returns the current limits of a workflow, and must not block. Nil means that there are none.
	MaxRunning func(workflow string) lanes.Limits
	// LacksWorker reports whether this sidecar has no worker for a workflow, in which case MaxRunning may not be that of
	// the app. It must not block. Nil means false.
	LacksWorker func(workflow string) bool
	// Stopping reports whether the worker or the sidecar is about to end, so that no event waits for its turn to be saved. It must
	// not block. Nil means false.
	Stopping func() bool
	// Replay is Workers.RunWorkflow for past events that differ from the committed history. Nil means Workers.RunWorkflow.
	Replay func(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error)
	// Failures returns the current settings for failures, and must not block. Nil means that there are none.
	Failures func() failures.Policy
	// RecordsWaits reports whether the SDKs of all workers record a wait for an event only if it blocks. ReadsAllEvents
	// reports whether a workflow consumes each starting event that it gets. They must not block. Nil means false.
	RecordsWaits   func() bool
	ReadsAllEvents func(workflow string) bool
	// Lifecycle publishes the lifecycle events, or is nil.
	Lifecycle *lifecycle.Publisher
	// Load has the memory limit of the sidecar. It may be nil.
	Load *admission.Load
	// Observer may be nil.
	Observer *observe.Observer
	// Clock gives the times of events. It must be the scheduler's. Nil means the real one.
	Clock clock.PassiveClock
	// ClockJumps makes a recovery reminder fire only once when a test advances the clock past several firings.
	ClockJumps bool
	// Log may be nil.
	Log *slog.Logger
}

// Engine runs the instances of one app that placement gives to this sidecar, and reaches all others. Register it as
// the handler of WorkflowType, QueueType, RetentionType and SweeperType, with host.Settings.Concurrent. It is safe
// for concurrent use.
//
// The errors of its operations are gRPC statuses for what an instance refuses: NotFound, AlreadyExists,
// FailedPrecondition, InvalidArgument, ResourceExhausted and PermissionDenied. An *admission.BusyError has had no
// effect either. Others wrap ErrNoWorker, or come from the store, the scheduler or the network; after those, the
// operation may have taken effect.
type Engine struct {
	opts                    Options
	workflowType, queueType string
	// reminders has those of WorkflowType, and retentionReminders those of RetentionType.
	reminders, retentionReminders recovery.ReminderClient
	recovery                      *recovery.Controller
	retention                     *retention.Purger
	queues                        *runqueue.Queues
	unverified                    *unverified.Tracker
	troubles                      troubleLog
	intake                        intake
	// loads and turns are budgets of bytes.
	loads, turns *budget.Budget

	lastTimestamp                                 atomic.Int64
	checkActivities, warnUnverified, warnReminder rate.Sometimes

	// openTurns counts the running calls of Workers.RunWorkflow.
	openTurns atomic.Int64

	ctx    context.Context //nolint:containedctx // of all instances; ends with Close
	cancel context.CancelFunc
	// goroutines are started only through an open mailbox or by another of them, so none starts once Close waits.
	goroutines sync.WaitGroup

	mu        sync.Mutex // also protects the mailbox of each instance
	instances map[string]*instance
	waits     waitSet
	mailboxes mailboxCounts
	cache     cache
}

var (
	_ host.Handler  = (*Engine)(nil)
	_ host.Resident = (*Engine)(nil)
)

// New returns an Engine. End it with Close.
func New(o Options) *Engine {
	o.Namespace = cmp.Or(o.Namespace, "default")
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	if o.Replay == nil {
		o.Replay = o.Workers.RunWorkflow
	}
	if o.Failures == nil {
		o.Failures = func() failures.Policy { return failures.Policy{} }
	}
	if o.Stopping == nil {
		o.Stopping = func() bool { return false }
	}
	if o.LacksWorker == nil {
		o.LacksWorker = func(string) bool { return false }
	}
	if o.MaxRunning == nil {
		o.MaxRunning = func(string) lanes.Limits { return lanes.Limits{} }
	}
	remindersOf := func(kind string) recovery.ReminderClient {
		return recovery.ReminderClient{Scheduler: o.Scheduler, ActorType: reservedactor.Type(o.Namespace, o.AppID, kind), Collapse: o.ClockJumps}
	}
	e := &Engine{
		opts: o, workflowType: WorkflowType(o.Namespace, o.AppID), instances: make(map[string]*instance), waits: waitSet{single: make(map[string]wait)},
		reminders: remindersOf(reservedactor.Workflow), retentionReminders: remindersOf(reservedactor.Retentioner), queueType: QueueType(o.Namespace, o.AppID),
	}
	e.intake = intake{permits: budget.New(maxAtStore, atStorePerSource-1), load: o.Load}
	e.loads = budget.New(o.Load.Share(memory.HistoryLoads), 0)
	turnBytes := o.Load.Share(memory.Turns)
	e.turns = budget.New(turnBytes, turnBytes/turnShares)
	e.cache.limit = o.Load.Share(memory.HistoryCache)
	e.checkActivities.Interval = lostActivitiesEvery
	e.warnUnverified.Interval = warnEvery
	e.warnReminder.Interval = warnEvery
	e.troubles = troubleLog{opts: &e.opts, warnings: rate.NewLimiter(rate.Every(warnEvery/maxWarnings), maxWarnings), byKey: make(map[troubleKey]*trouble)}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	shared := remindersOf(reservedactor.Sweeper)
	e.retention = retention.New(retention.Options{
		Records: o.Records, Instances: e.retentionReminders, Shared: shared,
		Policy: o.Retention, Purge: e.purgeExpired, Warn: e.warnOfReminder, Clock: o.Clock, ExactTimes: o.ClockJumps,
	})
	e.recovery = recovery.New(e.ctx, recovery.Options{
		Engine: recoveryTarget{e}, Records: o.Records, Instances: e.reminders, Shared: shared, ExpiryIsScheduled: e.retention.IsScheduled, Clock: o.Clock, Log: o.Log,
		RunQueues: func() recovery.RunQueues { return e.queues },
	})
	e.unverified = unverified.New(unverified.Options{List: o.Records.List, Check: e.checkSetup, Resume: e.recovery.QueueFull})
	e.queues = runqueue.New(runqueue.Options{
		ActorType: e.queueType, Records: o.Records, Actors: o.Actors, Recovery: e.recovery, Limits: o.MaxRunning, LacksWorker: o.LacksWorker, Admit: e.admit,
	})
	o.Observer.WatchStalls(e.countStalled)
	for _, b := range e.bottlenecks() {
		o.Observer.WatchWaiting(b.label, b.AllWaiting)
	}
	return e
}

// Close gives up all instances, and waits for their running commits.
func (e *Engine) Close() {
	e.mu.Lock()
	e.cancel()
	e.mu.Unlock()
	e.Release(context.Background(), e.workflowType, func(string) bool { return true })
	e.goroutines.Wait()
	e.queues.Close()
	e.recovery.Close()
}

// Release implements host.Resident. It waits for running commits, so that the next owner reads them.
func (e *Engine) Release(ctx context.Context, actorType string, gone func(id string) bool) {
	if actorType == e.workflowType {
		e.release(ctx, gone, true)
	}
}

// Forget gives up all instances, and asks no sidecar to take them over. It is for a test that resets the store and the scheduler.
func (e *Engine) Forget(ctx context.Context) {
	e.queues.Close() // An admission would load its instance again.
	e.release(ctx, func(string) bool { return true }, false)
	e.queues.Forget()
	e.recovery.Forget()
	e.retention.Forget()
}

// release removes the instances that are gone. With handOver, their next owners get their unfinished work.
func (e *Engine) release(ctx context.Context, gone func(id string) bool, handOver bool) {
	var leaving []*instance
	var guards []*recovery.Guard
	var permits []*budget.Permit
	e.mu.Lock()
	for id, w := range e.waits.all(anyWait) {
		if gone(id) {
			permits = append(permits, w.permit)
			e.waits.remove(id)
			e.troubles.record(id, publishWork, nil)
		}
	}
	for id, in := range e.instances {
		if gone(id) {
			leaving = append(leaving, in)
			guards = append(guards, &in.guard)
			in.mailbox.wake()
			e.remove(in)
		}
	}
	move := e.recovery.BeginMove(gone, guards, handOver)
	e.mu.Unlock()
	for _, p := range permits {
		p.Release()
	}
	move.Finish(func() {
		for _, in := range leaving {
			select {
			case <-in.mailbox.drained:
			case <-ctx.Done():
			}
		}
		e.opts.Activities.Moved(gone)
	})
}

// Count implements host.Resident.
func (e *Engine) Count(actorType string) int {
	if actorType != e.workflowType {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.instances)
}

// submit passes a request to an instance of this sidecar, and waits for its response.
func (e *Engine) submit(ctx context.Context, id string, r *request) error {
	r.result = make(chan error, 1)
	r.abandoned = ctx.Done()
	e.mu.Lock()
	var permit *budget.Permit
	if e.mustLoad(id) {
		e.mu.Unlock()
		var err error
		if permit, err = e.intake.enter(ctx, id, r); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		e.mu.Lock()
	}
	in := e.instanceFor(id)
	if in == nil {
		e.mu.Unlock()
		permit.Release()
		return host.ErrMoved
	}
	if in.mailbox.hasGoroutine() {
		permit.Release() // Another request has begun the load.
	} else {
		in.permits.intake = permit
	}
	in.mailbox.put(r)
	e.mu.Unlock()
	select {
	case err := <-r.result:
		return err
	case <-ctx.Done():
		// The instance wakes up to remove the abandoned request.
		in.mailbox.post(nil)
		return ctx.Err()
	}
}

// mustLoad reports whether a request would begin the load of an instance. The caller holds mu.
func (e *Engine) mustLoad(id string) bool {
	in := e.instances[id]
	return in == nil || !in.mailbox.hasGoroutine() && !in.data.loaded()
}

// instanceFor returns the instance with an ID, which it adds if necessary, or nil if the sidecar does not own it. The
// caller holds mu, so either Release finds the new instance, or Owns is false already.
func (e *Engine) instanceFor(id string) *instance {
	in := e.instances[id]
	if in == nil && e.ctx.Err() == nil && e.Owns(id) {
		in = newInstance(e, id)
		e.instances[in.id] = in
	}
	return in
}

// Owns reports whether placement gives an instance to this sidecar.
func (e *Engine) Owns(id string) bool { return recoveryTarget{e}.Owns(e.workflowType, id) }

// remove forgets an instance. The caller holds mu.
func (e *Engine) remove(in *instance) {
	delete(e.instances, in.id)
	e.cache.remove(in)
	in.mailbox.setState(mailboxClosed)
	in.guard.Close()
	in.report(ownWork, nil)
}

// uniqueTimestamp returns the time for an event from outside. No two are equal, so that the owner can tell a
// repeated call from a second event.
func (e *Engine) uniqueTimestamp() time.Time {
	for {
		last := e.lastTimestamp.Load()
		next := max(last+1, e.opts.Clock.Now().UnixNano())
		swapped := e.lastTimestamp.CompareAndSwap(last, next)
		if swapped {
			return time.Unix(0, next)
		}
	}
}
