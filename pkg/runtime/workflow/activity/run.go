package activity

import (
	"context"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/slots"
)

const (
	// keepResult is how long a result is offered to an instance that does not take it.
	keepResult = time.Hour
	// linger is how long a result stays after another sidecar has taken it. That one may have read the history before,
	// and be about to ask for the task.
	linger = 10 * time.Second
)

// run is a task that a worker of this sidecar runs, or whose result this sidecar has.
type run struct {
	users int // Runner.mu protects it
	name  string
	// stopWaiting ends the waits before a worker has the task. It is nil for a result from elsewhere.
	stopWaiting context.CancelCauseFunc
	// done is closed when result or err is set.
	done   chan struct{}
	result *protos.HistoryEvent
	err    error
}

// join returns the run of a task, which the caller must leave, or nil.
func (r *Runner) join(k key) *run {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.runs[k]
	if known != nil {
		known.users++
	}
	return known
}

// enter is join, but adds a run if there is none. The caller must then finish it.
func (r *Runner) enter(k key, name string, stopWaiting context.CancelCauseFunc) (_ *run, added bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.runs[k]
	if added = known == nil; added {
		known = &run{name: name, stopWaiting: stopWaiting, done: make(chan struct{})}
		r.runs[k] = known
	}
	known.users++
	return known, added
}

func (r *Runner) leave(k key, left *run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if left.users--; (left.users == 0 || left.err != nil) && r.runs[k] == left {
		delete(r.runs, k)
	}
}

// keep returns a finished run with a result from elsewhere, which the caller must leave.
func (r *Runner) keep(k key, result *protos.HistoryEvent) *run {
	kept := &run{users: 1, done: make(chan struct{}), result: result}
	close(kept.done)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runs[k] == nil {
		r.runs[k] = kept
	}
	return kept
}

// await waits for a run that the caller has joined. It leaves the run if there is no result.
func (r *Runner) await(ctx context.Context, k key, joined *run) (*run, error) {
	var err error
	select {
	case <-joined.done:
		if err = joined.err; err == nil {
			return joined, nil
		}
	case <-ctx.Done():
		err = ctx.Err()
	}
	r.leave(k, joined)
	return nil, err
}

// execute gives a task to a worker of this sidecar, unless one has it. The caller must leave the returned run. The error
// is errNoSlot if the task has to wait at its owner.
func (r *Runner) execute(ctx context.Context, k key, t *Task, entry entrance) (*run, error) {
	scheduled := t.Event.GetTaskScheduled()
	claim := &slots.Claim{Instance: k.instanceID, TaskID: k.taskID, Key: entry.key}
	if k.appID != r.o.AppID {
		claim.AppID = k.appID
	}
	ctx = slots.WithClaim(ctx, claim)
	var stopWaiting context.CancelCauseFunc
	claim.Wait, stopWaiting = context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	own, added := r.enter(k, scheduled.GetName(), stopWaiting)
	if !added {
		entry.waive()
		return r.await(ctx, k, own)
	}
	res, err := r.runInSlot(ctx, k.appID, entry, &protos.ActivityRequest{
		Name: scheduled.GetName(), Version: scheduled.GetVersion(), Input: scheduled.GetInput(),
		WorkflowInstance: &protos.WorkflowInstance{InstanceId: k.instanceID}, TaskId: k.taskID, TaskExecutionId: scheduled.GetTaskExecutionId(),
		ParentTraceContext: scheduled.GetParentTraceContext(), PropagatedHistory: t.PropagatedHistory,
	})
	if err == nil || permanent.FromWorker(err) {
		own.result, err = r.attested(t, res, err)
	}
	if err == nil {
		close(own.done)
		return own, nil
	}
	r.mu.Lock()
	own.err = err
	r.mu.Unlock()
	r.leave(k, own)
	close(own.done)
	return nil, err
}

// resultOf returns the event for a worker's response, or for the reason why there can be none.
func (r *Runner) resultOf(t *Task, res *protos.ActivityResponse, reason error) *protos.HistoryEvent {
	id, execution, failure := t.Event.GetEventId(), t.Event.GetTaskScheduled().GetTaskExecutionId(), res.GetFailureDetails()
	if reason != nil {
		failure = &protos.TaskFailureDetails{ErrorType: "ActivityRefused", ErrorMessage: status.Convert(reason).Message(), IsNonRetriable: true}
	}
	e := &protos.HistoryEvent{EventId: -1, Timestamp: timestamppb.New(r.o.Clock.Now()), Router: t.Event.GetRouter()}
	if failure != nil {
		e.EventType = &protos.HistoryEvent_TaskFailed{TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: id, TaskExecutionId: execution, FailureDetails: failure}}
	} else {
		e.EventType = &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id, TaskExecutionId: execution, Result: res.GetResult()}}
	}
	return e
}

// deliver passes the result of a run to its instance, and leaves the run. Until then, a new owner finds it here.
func (r *Runner) deliver(ctx context.Context, k key, name string, finished *run) {
	pauses := newPauses()
	began, failures := time.Now(), 0
	for ctx.Err() == nil {
		err := r.deliverOnce(ctx, k, name, finished.result)
		if err == nil {
			break
		}
		if permanent.FromInstance(err) || time.Since(began) > keepResult {
			r.o.Log.Warn("the result of an activity is dropped, because its workflow does not take it; the activity runs again if the workflow still needs it",
				"app", k.appID, "instance", k.instanceID, "task", k.taskID, "error", err)
			break
		}
		if failures++; failures == warnAfter {
			r.o.Log.Info("the result of an activity waits for its workflow", "app", k.appID, "instance", k.instanceID, "task", k.taskID, "error", err)
		}
		_ = pauses.Wait(ctx) // the loop checks ctx
	}
	if ctx.Err() != nil || failures == 0 && r.o.Placement.Owns(reservedactor.Type(r.o.Namespace, k.appID, reservedactor.Workflow), k.instanceID) {
		r.leave(k, finished)
		return
	}
	time.AfterFunc(linger, func() { r.leave(k, finished) })
}
