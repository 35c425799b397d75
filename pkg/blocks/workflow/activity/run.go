package activity

import (
	"context"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

// errWithdrawn ends the wait of a task at a replica. It wraps ErrNoWorker, because that wait was no attempt.
var errWithdrawn = fmt.Errorf("%w: %w", errNoSlot, workers.ErrNoWorker)

// run is a task that a worker of this sidecar runs, or whose result this sidecar has.
type run struct {
	// users counts the callers that have joined and not left, and copies those of them that only linger. executor.mu protects both.
	users, copies int
	name          string
	// stopWaiting cancels the task's waits for a slot and a worker. It is nil for a result that keep has added.
	stopWaiting context.CancelCauseFunc
	// done is closed when result or err is set.
	done   chan struct{}
	result *protos.HistoryEvent
	err    error
}

func (r *run) isFinished() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// isInUse reports whether the task runs, or its instance may lack the result. The caller holds executor.mu.
func (r *run) isInUse() bool { return r.users > r.copies }

// join returns the run of a task, which the caller must leave, or nil.
func (e *executor) join(k key) *run {
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.runs[k]
	if known != nil {
		known.users++
	}
	return known
}

// enter joins the run of a task, or adds a run if there is none. The caller must finish a run that it has added.
func (e *executor) enter(k key, name string, stopWaiting context.CancelCauseFunc) (_ *run, added bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.runs[k]
	if added = known == nil; added {
		known = &run{name: name, stopWaiting: stopWaiting, done: make(chan struct{})}
		e.runs[k] = known
	}
	known.users++
	return known, added
}

// leave ends one use of a run. The last user removes the run. A run with an error is removed at once, so that the next
// attempt begins a new run.
func (e *executor) leave(k key, left *run) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if left.users--; (left.users == 0 || left.err != nil) && e.runs[k] == left {
		delete(e.runs, k)
	}
}

// await waits for a run that the caller has joined. It leaves the run if there is no result.
func (e *executor) await(ctx context.Context, k key, joined *run) (*run, error) {
	var err error
	select {
	case <-joined.done:
		if err = joined.err; err == nil {
			return joined, nil
		}
	case <-ctx.Done():
		err = ctx.Err()
	}
	e.leave(k, joined)
	return nil, err
}

// execute gives a task to a worker of this sidecar, or joins the task's existing run, and waits for the result. The caller
// must leave the returned run. The error is errNoSlot if the task has to wait at its owner.
func (e *executor) execute(ctx context.Context, k key, t *Task, entry entrance) (*run, error) {
	if entry.onlyJoins {
		entry.waive()
		return e.awaitKnown(ctx, k)
	}
	scheduled := t.Event.GetTaskScheduled()
	claim := &slots.Claim{Instance: k.instanceID, TaskID: k.taskID, Key: entry.key}
	if k.appID != e.o.AppID {
		claim.AppID = k.appID
	}
	ctx = slots.WithClaim(ctx, claim)
	var stopWaiting context.CancelCauseFunc
	claim.Wait, stopWaiting = context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	own, added := e.enter(k, scheduled.GetName(), stopWaiting)
	if !added {
		entry.waive()
		return e.await(ctx, k, own)
	}
	res, err := e.runInSlot(ctx, k.appID, entry, &protos.ActivityRequest{
		Name: scheduled.GetName(), Version: scheduled.GetVersion(), Input: scheduled.GetInput(),
		WorkflowInstance: &protos.WorkflowInstance{InstanceId: k.instanceID}, TaskId: k.taskID, TaskExecutionId: scheduled.GetTaskExecutionId(),
		ParentTraceContext: scheduled.GetParentTraceContext(), PropagatedHistory: t.PropagatedHistory,
	})
	if err == nil || failures.PermanentFromWorker(err) {
		own.result, err = e.attested(t, res, err)
	}
	if err == nil {
		close(own.done)
		return own, nil
	}
	e.mu.Lock()
	own.err = err
	e.mu.Unlock()
	e.leave(k, own)
	close(own.done)
	return nil, err
}

// awaitKnown waits for the run of a task, but never begins one. The error is errNoSlot if there is none.
func (e *executor) awaitKnown(ctx context.Context, k key) (*run, error) {
	known := e.join(k)
	if known == nil {
		return nil, errNoSlot
	}
	return e.await(ctx, k, known)
}

// stopWaiting ends a run unless a worker has it, and reports whether this sidecar knows the task.
func (e *executor) stopWaiting(k key) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.runs[k]
	if known != nil && known.stopWaiting != nil {
		known.stopWaiting(errWithdrawn)
	}
	return known != nil
}
