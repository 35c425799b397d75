package workflowhistory

import (
	"cmp"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
)

// Call is an activity or a child workflow, across the attempts of its retry policy.
type Call struct {
	// Attempt is the event that has begun the latest attempt.
	Attempt *protos.HistoryEvent
	// Failure is the error of the latest attempt that has failed, or nil.
	Failure *protos.TaskFailureDetails
}

// Retries groups the attempts and the pauses of retry policies into calls. The timer of a pause names an origin: the
// execution ID of an activity, or the instance ID of a child. That alone does not link the attempts, because the .NET SDK
// gives each attempt a new ID. The zero value represents an empty history. It is not safe for concurrent use.
type Retries struct {
	byStep   map[int32]*Call
	byOrigin map[string]*Call
	// failed has the calls that have failed in the current turn, and have no pause yet.
	failed []*Call
	// due has the calls whose pause is over, the oldest first.
	due map[callKey][]*Call
}

// callKey is the same for all attempts of a call. Their inputs can differ, as after a rerun with another input.
type callKey struct{ activity, child, app string }

func keyOf(attempt *protos.HistoryEvent) callKey {
	return callKey{attempt.GetTaskScheduled().GetName(), attempt.GetChildWorkflowInstanceCreated().GetName(), attempt.GetRouter().GetTargetAppID()}
}

// IsPause reports whether an event creates the timer that a retry policy sets between two attempts.
func IsPause(e *protos.HistoryEvent) bool {
	return e.GetTimerCreated().GetActivityRetry() != nil || e.GetTimerCreated().GetChildWorkflowRetry() != nil
}

// Add takes the next event.
func (r *Retries) Add(e *protos.HistoryEvent) {
	if r.byStep == nil {
		r.byStep, r.byOrigin, r.due = map[int32]*Call{}, map[string]*Call{}, map[callKey][]*Call{}
	}
	_, id, _ := dedup.Of(e)
	switch call := r.byStep[id]; {
	case e.GetWorkflowStarted() != nil:
		r.failed = nil
	case e.GetTaskScheduled() != nil, e.GetChildWorkflowInstanceCreated() != nil:
		r.addAttempt(e)
	case IsPause(e):
		r.addPause(e)
	case call == nil:
	case e.GetTimerFired() != nil:
		key := keyOf(call.Attempt)
		r.due[key] = append(r.due[key], call)
	case e.GetTaskFailed() != nil, e.GetChildWorkflowInstanceFailed() != nil:
		call.Failure = cmp.Or(e.GetTaskFailed().GetFailureDetails(), e.GetChildWorkflowInstanceFailed().GetFailureDetails())
		r.failed = append(r.failed, call)
	}
}

func (r *Retries) addAttempt(e *protos.HistoryEvent) {
	origin := cmp.Or(e.GetTaskScheduled().GetTaskExecutionId(), e.GetChildWorkflowInstanceCreated().GetInstanceId())
	call, key := new(Call), keyOf(e)
	if due := r.due[key]; len(due) > 0 {
		i := max(slices.Index(due, r.byOrigin[origin]), 0)
		call = due[i]
		r.due[key] = slices.Delete(due, i, i+1)
	}
	call.Attempt = e
	r.link(call, e, origin)
}

func (r *Retries) addPause(e *protos.HistoryEvent) {
	timer := e.GetTimerCreated()
	origin := cmp.Or(timer.GetActivityRetry().GetTaskExecutionId(), timer.GetChildWorkflowRetry().GetInstanceId())
	call := r.byOrigin[origin]
	i := slices.Index(r.failed, call)
	if call == nil {
		// The .NET SDK names an origin that no attempt has after a rerun, and for a child whose ID it has generated.
		ofActivity := timer.GetActivityRetry() != nil
		i = slices.IndexFunc(r.failed, func(c *Call) bool { return ofActivity == (c.Attempt.GetTaskScheduled() != nil) })
	}
	if i >= 0 {
		call = r.failed[i]
		r.failed = slices.Delete(r.failed, i, i+1)
	}
	r.link(call, e, origin)
}

func (r *Retries) link(call *Call, step *protos.HistoryEvent, origin string) {
	r.byStep[step.GetEventId()] = call
	if origin != "" {
		r.byOrigin[origin] = call
	}
}

// Of returns the call to which the attempt or the pause with an id belongs, or nil.
func (r *Retries) Of(id int32) *Call { return r.byStep[id] }
