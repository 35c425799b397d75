package failures

import (
	"cmp"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// Is reports whether an event is the failure of an activity or a child.
func Is(e *protos.HistoryEvent) bool {
	return e.GetTaskFailed() != nil || e.GetChildWorkflowInstanceFailed() != nil
}

// Cause returns the TaskFailed or ChildWorkflowInstanceFailed with whose error a workflow has failed, or nil. events are
// the instance's history, oldest first.
func Cause(fatal *protos.TaskFailureDetails, events ...[]*protos.HistoryEvent) *protos.HistoryEvent {
	history := slices.Concat(events...)
	failures, _ := lastFailures(history)
	if i := indexOfCause(fatal, failures); i >= 0 {
		return history[failures[i].at]
	}
	return nil
}

func indexOfCause(fatal *protos.TaskFailureDetails, failures []failure) int {
	suspects := make([]workflowhistory.FailedStep, len(failures))
	for i, f := range failures {
		suspects[i] = f.FailedStep
	}
	return workflowhistory.FatalStep(fatal, suspects)
}

// FirstToForget returns the index of the earliest failure that a rerun must forget, or else that of the last event.
//
// The search begins at the step whose error the workflow has failed with, or at the end if the error is its own. It also
// takes the earlier failures after which no new step has begun, because a fan-out reports only one of its failures.
func FirstToForget(history []*protos.HistoryEvent, fatal *protos.TaskFailureDetails) int {
	failures, newSteps := lastFailures(history)
	first := len(history) - 1
	if i := indexOfCause(fatal, failures); i >= 0 {
		first, newSteps = failures[i].at, failures[i].newSteps
	}
	for _, f := range failures {
		if f.newSteps == newSteps {
			first = min(first, f.at)
		}
	}
	return first
}

// failure is the last result of an activity or a child.
type failure struct {
	workflowhistory.FailedStep
	// at is the index of the result, and newSteps the number of steps that have begun before it, without retries.
	at, newSteps int
}

// task is what the attempts of an activity or a child have in common, also in a retry loop of the workflow's own.
type task struct{ activity, child, app, input string }

func taskOf(e *protos.HistoryEvent) task {
	activity, child := e.GetTaskScheduled(), e.GetChildWorkflowInstanceCreated()
	return task{activity.GetName(), child.GetName(), e.GetRouter().GetTargetAppID(), cmp.Or(activity.GetInput(), child.GetInput()).GetValue()}
}

// lastFailures returns the failures that the workflow has not retried, the newest first, and the number of steps that are
// no retries.
func lastFailures(history []*protos.HistoryEvent) (failures []failure, newSteps int) {
	tasks, failed := make(map[int32]task), make(map[task][]failure)
	for at, e := range history {
		switch t := taskOf(e); {
		case Is(e):
			_, id, _ := dedup.Of(e)
			details := detailsOf(e)
			if t, ok := tasks[id]; ok {
				step := workflowhistory.FailedStep{ID: id, Child: t.child, Message: workflowhistory.FailureText(details), Type: details.GetErrorType()}
				failed[t] = append(failed[t], failure{step, at, newSteps})
			}
		case !workflowhistory.Begins(e), workflowhistory.IsPause(e):
		case len(failed[t]) > 0:
			tasks[e.GetEventId()] = t
			failed[t] = failed[t][1:]
		default:
			tasks[e.GetEventId()] = t
			newSteps++
		}
	}
	for _, ofTask := range failed {
		failures = append(failures, ofTask...)
	}
	slices.SortFunc(failures, func(a, b failure) int { return b.at - a.at })
	return failures, newSteps
}
