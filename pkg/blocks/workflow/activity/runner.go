package activity

import (
	"cmp"
	"context"
	"log/slog"
	"sync"

	"github.com/dapr/durabletask-go/api/protos"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// Runner starts the activities of the instances that this sidecar owns, and runs the activities that any sidecar sends
// to this one. It is safe for concurrent use.
type Runner struct {
	*environment
	dispatcher *dispatcher
	executor   *executor
	stop       context.CancelFunc
}

var (
	_ host.Handler  = (*Runner)(nil)
	_ host.Resident = (*Runner)(nil)
)

// environment is what the dispatcher and the executor share. It needs no lock.
type environment struct {
	o Options

	life context.Context //nolint:containedctx // of all goroutines; ends with Close
	// working has the goroutines that Close waits for. To add one, hold the lock of the dispatcher or the executor, and
	// check life first.
	working sync.WaitGroup
	// transfers limits the bytes of the inputs that the dispatcher rereads, and of the results that the executor delivers.
	transfers *budget.Budget
	// arrivals limits the bytes of large results, from their worker to their instance. It is nil without a memory limit.
	arrivals *budget.Budget
}

// New returns a Runner. End it with Close.
func New(o Options) *Runner {
	o.Namespace, o.Log = cmp.Or(o.Namespace, "default"), cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Clock == nil {
		o.Clock = clock.RealClock{}
	}
	if o.Limits == nil {
		o.Limits = func(string) []slots.Limit { return nil }
		o.Reports = func(context.Context, string) []slots.Report { return nil }
	}
	if o.Failures == nil {
		o.Failures = func() failures.Policy { return failures.Policy{} }
	}
	if o.Stopping == nil {
		o.Stopping = func() bool { return false }
	}
	if o.Ending == nil {
		o.Ending = func() bool { return false }
	}
	transferBytes := o.Load.Share(memory.ActivityResults)
	life, stop := context.WithCancel(context.Background())
	env := &environment{o: o, life: life, transfers: budget.New(transferBytes, transferBytes/nameShares)}
	if bytes := o.Load.Share(memory.ActivityArrivals); bytes > 0 {
		env.arrivals = budget.New(bytes, 0)
	}
	local := newExecutor(env)
	return &Runner{environment: env, dispatcher: newDispatcher(env, local, o.Load.Share(memory.ActivityInputs)), executor: local, stop: stop}
}

// Close gives up all tasks and results. It waits for the activities that workers have, so end their streams first.
func (r *Runner) Close() {
	// With both locks held, neither part is between its check of life and the start of a goroutine.
	r.dispatcher.mu.Lock()
	if r.life.Err() == nil {
		for _, g := range r.dispatcher.instances {
			r.dispatcher.reportLost(g)
		}
	}
	r.executor.mu.Lock()
	r.stop()
	r.executor.mu.Unlock()
	r.dispatcher.mu.Unlock()
	r.working.Wait()
}

// Start makes an activity run until there is a result for Options.Deliver, unless it runs already. It does not wait.
// An activity that can never run, because it is denied or too large, gets a TaskFailed.
func (r *Runner) Start(t Task) { r.dispatcher.add(t) }

// Settled says that an instance has the result of a task, or does not want one. The task does not begin or run again, until
// Start names it. If a worker has it, its result is still delivered.
func (r *Runner) Settled(instanceID, executionID string, generation uint64, taskID int32) {
	r.dispatcher.settled(instanceID, executionID, generation, taskID)
}

// SetSuspended holds back the activities of an instance that no worker has, or releases them. Those that run go on, but
// are not repeated during the suspension. It does not wait, and does nothing for an instance without activities.
func (r *Runner) SetSuspended(instanceID string, suspended bool) {
	r.dispatcher.setSuspended(instanceID, suspended)
}

// End says that some executions have ended, and drops their queued activities after a failure. It does not wait.
func (r *Runner) End(instanceID string, e Ending) { r.dispatcher.end(instanceID, e) }

// Moved says that this sidecar no longer owns some instances. Their activities are not started or repeated from here,
// until Start names them again. Those that run go on, and their results are delivered. gone must not block.
func (r *Runner) Moved(gone func(instanceID string) bool) { r.dispatcher.moved(gone) }

// Cancel gives up the activities of an instance that was terminated or purged. Those that no worker has yet do not run.
func (r *Runner) Cancel(instanceID string) { r.dispatcher.cancel(instanceID) }

// Drain is Cancel, but keeps track of the activities that workers have. Once those have ended or timed out, it calls done
// on another goroutine, unless Start or Drain names them again. Drain does not wait.
func (r *Runner) Drain(instanceID string, done func()) { r.dispatcher.drain(instanceID, done) }

// CancelAll is Cancel for all instances.
func (r *Runner) CancelAll() { r.dispatcher.cancelAll() }

// KeepInputs must be called before the history of an instance is deleted, because its unawaited tasks may still run. They
// keep their inputs in memory from then on. read is like Options.Reread, but must not block. Its error is returned.
func (r *Runner) KeepInputs(instanceID string, read func(executionID string, taskID int32) (*protos.ActivityInvocation, error)) error {
	return r.dispatcher.keepInputs(instanceID, read)
}

// LimitsChanged lets all keys that are at a limit try again.
func (r *Runner) LimitsChanged() { r.dispatcher.limitsChanged() }

// WorkersChanged sends the activities again that their workers have not registered. It does not wait.
func (r *Runner) WorkersChanged() { r.dispatcher.workersChanged() }

// OnlyQueued reports whether an instance has unfinished activities, and all of them are Status.Queued.
func (r *Runner) OnlyQueued(instanceID string) bool { return r.dispatcher.onlyQueued(instanceID) }

// Unfinished describes the started activities of an instance, in the order of their numbers.
func (r *Runner) Unfinished(instanceID string) []Status { return r.dispatcher.unfinished(instanceID) }

// Queues describes the queues of this sidecar. If keys are at their concurrency limit, a queue has a separate entry for
// the key that has waited longest.
func (r *Runner) Queues() (all []slots.Queue) { return r.dispatcher.describeQueues() }

// Load counts the activities of this app that wait at this sidecar, and the activities that its workers run. Activities do
// not count while a suspension or a limit for all replicas holds them back. If both counts are 0, but activities run
// elsewhere or wait for such a limit, running is 1, which keeps the app awake. Load does not block, and its cost grows
// only with the number of activity names.
func (r *Runner) Load() (queued, running int) { return r.dispatcher.load() }

// Backlog counts the activities of other apps that wait at this sidecar, by app. If a limit for all replicas holds back
// all activities of an app, the count is 1, which keeps that app awake.
func (r *Runner) Backlog() map[string]int { return r.dispatcher.backlog() }

// Probe implements testapi.Prober.
func (r *Runner) Probe(ctx context.Context, _ testapi.Probe, s *testapi.Status) {
	r.dispatcher.probe(ctx, s)
}

// Busy reports whether this sidecar runs an activity, or has a result that its instance may not have yet.
func (r *Runner) Busy() bool { return r.executor.busy() }

// Running returns a function that reports whether any activity that runs at the moment still lacks its recorded result. That
// covers the runs of this sidecar, and the activities that other apps run for its instances.
func (r *Runner) Running() (remains func() bool) {
	here := r.executor.watch(func(*run) bool { return true })
	elsewhere := r.dispatcher.watchOtherApps()
	return func() bool { return here() || elsewhere() }
}

// Results returns a function that reports whether any result that this sidecar has at the moment is still not recorded.
func (r *Runner) Results() (remains func() bool) { return r.executor.watch((*run).isFinished) }

// Turn implements host.Handler for the calls of other sidecars.
func (r *Runner) Turn(ctx context.Context, c *host.Call) (*app.Response, error) {
	return r.executor.serve(ctx, c)
}

// Deactivate implements host.Handler.
func (*Runner) Deactivate(context.Context, host.Actor, host.Reason) error { return nil }

// Release implements host.Resident. A run stays where it has begun, but new tables may have a replica with other code.
func (r *Runner) Release(context.Context, string, func(string) bool) { r.WorkersChanged() }

// Count implements host.Resident. It counts the runs without a result.
func (r *Runner) Count(string) int {
	n := 0
	r.executor.eachUnfinished(func(key, string) { n++ })
	return n
}

// WaitingForMemory counts the transfers and the requests for slots that wait for their budgets.
func (r *Runner) WaitingForMemory() int {
	return r.transfers.AllWaiting() + r.executor.runBytes.AllWaiting()
}
