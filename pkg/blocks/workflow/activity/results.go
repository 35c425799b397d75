package activity

import (
	"context"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

const (
	// keepResult is how long a result is offered to an instance that does not take it.
	keepResult = time.Hour
	// linger is how long a result stays here after another sidecar has committed it. That sidecar may have read the history
	// before the commit, and be about to ask for the task. If no replica knew the task, it would run again.
	linger = 10 * time.Second
	// maxCopies limits the bytes of the results that keepCopy keeps, and copyOverhead is what each costs beside its own.
	maxCopies, copyOverhead = 8 << 20, 512
)

// keep records a result that no worker of this sidecar has produced, such as another replica's. It returns a finished run,
// which the caller must leave.
func (e *executor) keep(k key, result *protos.HistoryEvent) *run {
	kept := &run{users: 1, done: make(chan struct{}), result: result}
	close(kept.done)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.runs[k] == nil {
		e.runs[k] = kept
	}
	return kept
}

// resultOf returns the event for a worker's response, or for the reason why there can be none.
func (e *executor) resultOf(t *Task, res *protos.ActivityResponse, reason error) *protos.HistoryEvent {
	id, execution, failure := t.Event.GetEventId(), t.Event.GetTaskScheduled().GetTaskExecutionId(), res.GetFailureDetails()
	if reason != nil {
		failure = &protos.TaskFailureDetails{ErrorType: "ActivityRefused", ErrorMessage: status.Convert(reason).Message(), IsNonRetriable: true}
	}
	event := &protos.HistoryEvent{EventId: -1, Timestamp: timestamppb.New(e.o.Clock.Now()), Router: t.Event.GetRouter()}
	if failure != nil {
		event.EventType = &protos.HistoryEvent_TaskFailed{TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: id, TaskExecutionId: execution, FailureDetails: failure}}
	} else {
		event.EventType = &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id, TaskExecutionId: execution, Result: res.GetResult()}}
	}
	return event
}

// deliver passes the result of a run to its instance, and leaves the run. Until then, a new owner of the instance finds
// the result here, and does not repeat the task.
func (e *executor) deliver(ctx context.Context, k key, name string, finished *run) {
	size := proto.Size(finished.result)
	done := e.countResult(size)
	defer done()
	pauses := newPauses()
	began, failed := time.Now(), 0
	for ctx.Err() == nil {
		err := e.deliverOnce(ctx, k, name, finished.result, size)
		if err == nil {
			break
		}
		if failures.PermanentFromInstance(err) || time.Since(began) > keepResult {
			e.o.Log.Warn("the result of an activity is dropped, because its workflow does not take it; the activity runs again if the workflow still needs it",
				"app", k.appID, "instance", k.instanceID, "task", k.taskID, "error", err)
			break
		}
		if failed++; failed == warnAfter {
			e.o.Log.Info("the result of an activity waits for its workflow", "app", k.appID, "instance", k.instanceID, "task", k.taskID, "error", err)
		}
		_ = pauses.Wait(ctx) // the loop checks ctx
	}
	if ctx.Err() != nil || failed == 0 && e.o.Placement.Owns(reservedactor.Type(e.o.Namespace, k.appID, reservedactor.Workflow), k.instanceID) {
		e.leave(k, finished)
		return
	}
	e.leaveLater(k, finished, 0)
}

// leaveLater leaves a run after linger, and then frees its bytes of maxCopies. Meanwhile, the run delays no stop.
func (e *executor) leaveLater(k key, finished *run, size int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	finished.copies++
	time.AfterFunc(linger, func() {
		e.mu.Lock()
		e.copyBytes -= size
		finished.copies--
		e.mu.Unlock()
		e.leave(k, finished)
	})
}

// deliverOnce makes one attempt to deliver an activity's result. It waits for the budget of transfers first, because a
// delivery makes several copies of the result.
func (e *executor) deliverOnce(ctx context.Context, k key, name string, result *protos.HistoryEvent, size int) error {
	permit, err := e.transfers.Acquire(ctx, classOf(name), k.instanceID, transferOverhead+int64(size))
	if err != nil {
		return err
	}
	defer permit.Release()
	result = proto.CloneOf(result)
	failures.SetAttempt(result, int(k.attempt))
	return e.o.Deliver(ctx, k.appID, k.instanceID, k.executionID, result)
}

// deliverInBackground delivers the result of a run whose caller has gone, as when the instance's owner has died.
func (e *executor) deliverInBackground(k key, name string, finished *run) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.life.Err() == nil {
		e.working.Go(func() { e.deliver(e.life, k, name, finished) })
	}
}

// keepCopy leaves a run whose result goes to the owner of its instance, but keeps a success for linger if there is room.
// For example, the owner's worker disconnects in a rollout while the result is on its way. The new owner does not ask
// that sidecar, which has left the table, and would repeat the task. A failure is not kept, because a retry may follow.
func (e *executor) keepCopy(k key, finished *run, size int) {
	size += copyOverhead
	e.mu.Lock()
	keeps := finished.result.GetTaskCompleted() != nil && e.copyBytes+size <= maxCopies
	if keeps {
		e.copyBytes += size
	}
	e.mu.Unlock()
	if !keeps {
		e.leave(k, finished)
		return
	}
	e.leaveLater(k, finished, size)
}
