package retry

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// RerunFailed is a failed instance, with what only the caller can find out about it.
type RerunFailed struct {
	ID      string
	History []*protos.HistoryEvent
	// HasLateSignal says that an event or a termination has arrived since the failure. A rerun does not get it.
	HasLateSignal bool
	// Replay returns a worker's response to some events. It may block. If it is nil, the history alone decides.
	Replay func(past, events []*protos.HistoryEvent) (*protos.WorkflowResponse, error)
	// ChildHistory returns all events of the child that an event has created, or nil if they are unknown. It may be nil.
	ChildHistory func(created *protos.HistoryEvent) ([]*protos.HistoryEvent, error)
}

// Rerun returns the history and the inbox of a new instance that goes on from where this one has failed. They share no
// memory with the source, and their results have no attestations. The caller starts the open steps that have no result
// in the inbox. The errors of Replay and ChildHistory are returned unchanged.
//
// Without force, it refuses what a retry refuses. It also refuses to repeat anything but the failed steps, because a
// service cannot recognize a repetition under another ID.
func (f RerunFailed) Rerun(newID string, force bool, now time.Time) (history, inbox []*protos.HistoryEvent, err error) {
	progress := workflowhistory.ProgressOf(f.History)
	end := progress.Ended.GetExecutionCompleted()
	switch parent := progress.Started.GetExecutionStarted().GetParentInstance(); {
	case end.GetWorkflowStatus() != protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED:
		return nil, nil, status.Errorf(codes.FailedPrecondition, `the instance %q is not FAILED: "dapr workflow explain" shows its status and what would help`, f.ID)
	case progress.Started == nil:
		return nil, nil, status.Errorf(codes.FailedPrecondition, "the history of the instance %q has lost its start: start the workflow again", f.ID)
	case parent != nil:
		return nil, nil, status.Errorf(codes.InvalidArgument, `the instance %q is a child workflow: use "dapr workflow retry", or rerun its parent %q`, f.ID, parent.GetWorkflowInstance().GetInstanceId())
	case f.HasLateSignal && !force:
		return nil, nil, status.Errorf(codes.FailedPrecondition,
			`a rerun of %q would miss an event or a termination that has arrived since its failure: use "dapr workflow retry", or add --force`, f.ID)
	}
	plan, err := f.plan(end.GetFailureDetails(), force, now)
	if err == nil && !force {
		err = f.checkRepetitions(slices.Concat(plan.History, plan.Inbox))
	}
	if err != nil {
		return nil, nil, err
	}
	history = copies(withoutInterruptions(plan.History), newID, now)
	if plan.Ahead {
		history = append(history, workflowhistory.Reopening{Time: now, Ahead: true}.Event())
	}
	inbox = slices.DeleteFunc(copies(plan.Inbox, newID, now), func(e *event) bool { return e.GetExecutionResumed() != nil })
	for _, e := range workflowhistory.OpenStepsOf(slices.Concat(history, inbox)) {
		restart(e, f.ID, newID, now)
	}
	return history, inbox, nil
}

// plan lets the rule of a retry decide. It cuts the history before the failure, unless that would forget the steps of a
// parallel branch, or other failures than those that a retry removes.
func (f RerunFailed) plan(fatal *protos.TaskFailureDetails, force bool, now time.Time) (Plan, error) {
	cut := failures.FirstToForget(f.History, fatal)
	for cut > 0 && f.History[cut].GetWorkflowStarted() == nil {
		cut--
	}
	forgotten := f.History[cut:]
	plan, err := Decide(Instance{History: f.History, Now: now, Replay: f.Replay, ForRerun: true})
	isRefused := errors.As(err, new(*Refusal))
	// If no step has failed, a replay would only tell whether the code is fixed. So such a rerun needs no worker.
	skipsReplay := f.Replay == nil || !slices.ContainsFunc(f.History, failures.Is)
	switch {
	case err == nil && !hasOnlyFailuresOf(forgotten, plan):
		return plan, nil
	case err == nil, force, !isRefused && skipsReplay && !mayHaveEffects(forgotten):
		return f.forgetFrom(cut), nil
	case isRefused || f.Replay == nil:
		return plan, status.Errorf(codes.FailedPrecondition, "the instance %q cannot go on from its failure, because %v: rerun it from an earlier step "+
			"with --event-id, or add --force to forget the steps since the failure, although they may have undone earlier steps", f.ID, err)
	}
	return plan, err
}

// hasOnlyFailuresOf reports whether some events begin no step, and have exactly the failures that a plan removes.
func hasOnlyFailuresOf(events []*event, plan Plan) bool {
	removed := make(map[int32]bool)
	for _, s := range plan.Failed {
		removed[s.Begun.GetEventId()] = true
	}
	return maps.Equal(failedSteps(events), removed) && !slices.ContainsFunc(events, workflowhistory.Begins) && !mayHaveEffects(events)
}

// forgetFrom ends the history before a turn. The inbox has the raised events since then, and the successful results of the
// steps that stay.
func (f RerunFailed) forgetFrom(cut int) Plan {
	plan := Plan{History: f.History[:cut]}
	var begun workflowhistory.Steps
	for _, e := range plan.History {
		begun.Add(e)
	}
	for _, e := range f.History[cut:] {
		kind, id, isResult := dedup.Of(e)
		succeeds := isResult && !failures.Is(e) && begun.Awaits(kind, id)
		if succeeds || e.GetEventRaised() != nil || e.GetExecutionStarted() != nil {
			plan.Inbox = append(plan.Inbox, e)
		}
	}
	return plan
}

// checkRepetitions refuses the events of a rerun that would repeat work which has not failed.
func (f RerunFailed) checkRepetitions(events []*event) error {
	refuse := func(format, name string) error {
		return status.Errorf(codes.FailedPrecondition, `a rerun of %q would %s: continue it under its own ID with "dapr workflow retry", or add --force`,
			f.ID, fmt.Sprintf(format, name))
	}
	if at := slices.IndexFunc(events, func(e *event) bool { return e.GetEventSent() != nil }); at >= 0 {
		return refuse("send the event %.100q again", events[at].GetEventSent().GetName())
	}
	failed := failedSteps(f.History)
	for _, e := range workflowhistory.OpenStepsOf(events) {
		switch name := (Step{Begun: e}).Name(); {
		case e.GetTimerCreated() != nil:
		case !failed[e.GetEventId()]:
			return refuse("repeat %.100q, which has no recorded result and may have succeeded", name)
		case e.GetChildWorkflowInstanceCreated() != nil:
			if ok, err := f.childHasOnlyFailed(e); !ok {
				return cmp.Or(err, refuse("repeat all steps of the child workflow %.100q", name))
			}
		}
	}
	return nil
}

// childHasOnlyFailed reports whether a child is known to have no steps but timers and failed activities.
func (f RerunFailed) childHasOnlyFailed(created *event) (bool, error) {
	if f.ChildHistory == nil {
		return false, nil
	}
	history, err := f.ChildHistory(created)
	return len(history) > 0 && !mayHaveEffects(history), err
}

// mayHaveEffects reports whether some events begin a step other than a timer or an activity that fails.
func mayHaveEffects(events []*event) bool {
	failed := failedSteps(events)
	return slices.ContainsFunc(events, func(e *event) bool {
		kind, begins := workflowhistory.KindOf(e)
		isFailedActivity := kind == dedup.KindTask && failed[e.GetEventId()]
		return begins && kind != dedup.KindTimer && !isFailedActivity
	})
}

func failedSteps(history []*event) map[int32]bool {
	failed := make(map[int32]bool)
	for _, e := range history {
		if _, id, _ := dedup.Of(e); failures.Is(e) {
			failed[id] = true
		}
	}
	return failed
}

// withoutInterruptions returns the beginning of a history without its stalls, and without a suspension that ends later.
func withoutInterruptions(events []*event) (kept []*event) {
	resumed := false
	for _, e := range slices.Backward(events) {
		resumed = resumed || e.GetExecutionResumed() != nil
		staysSuspended := e.GetExecutionSuspended() != nil && !resumed
		if e.GetExecutionStalled() == nil && !staysSuspended {
			kept = append(kept, e)
		}
	}
	slices.Reverse(kept)
	return kept
}
