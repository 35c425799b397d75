package workflows

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// This file finds the error that has failed or stalled a workflow instance, or that makes it retry a step.

// Fault is an error of an instance.
type Fault struct {
	// Step is a phrase such as "activity charge". It is "" for the workflow's own error, and if the step is not known.
	Step string
	// Child is the ID of the child workflow in which the error has happened, or "". AppID is "" for the parent's app.
	Child, AppID string
	// Type, Message and Stack are as the SDK has recorded them. Each may be "".
	Type, Message, Stack string
	// Failures counts the step's failed attempts.
	Failures int
	// Retry is nil unless the step is being repeated.
	Retry *FaultRetry
}

// FaultRetry is the running or the next attempt of a step.
type FaultRetry struct {
	// Attempt is 2 after the first failure. Max is 0 if the limit is not known, as with the retry policy of an SDK.
	Attempt, Max int
	// Due is zero once the attempt has begun.
	Due time.Time
	// Others counts the further steps that are being repeated.
	Others int
}

// FaultOfSummary returns the fault that a list of instances reveals, or nil. It has neither a step nor a stack.
func FaultOfSummary(i workflowapi.Instance) *Fault {
	if i.StallReason == workflowapi.StallFailure {
		return &Fault{Type: i.StallErrorType, Message: i.StallError}
	}
	if message := cmp.Or(i.Failure, i.Stall); message != "" {
		return &Fault{Message: message}
	}
	return nil
}

// HasFaultDetails reports whether ReadFault can find more than FaultOfSummary.
func HasFaultDetails(i workflowapi.Instance) bool {
	return i.Status == "RUNNING" || i.Status == "FAILED" || i.StallReason == workflowapi.StallFailure
}

// ReadFault returns the fault in the history of a listed instance, or nil. With an error, it returns FaultOfSummary.
func ReadFault(ctx context.Context, app *App, i workflowapi.Instance) (*Fault, error) {
	_, f, err := ExplainFault(ctx, app, i)
	return f, err
}

// ExplainFault is ReadFault, and also returns the explanation that it has used. It reads the history only if HasFaultDetails.
func ExplainFault(ctx context.Context, app *App, i workflowapi.Instance) (e workflowapi.Explanation, f *Fault, err error) {
	e.Instance = i
	// A failed instance has everything in its history, and its explanation may cost the app a replay.
	if i.Status != "FAILED" {
		if e, err = app.Waits(ctx, i.ID); err != nil {
			return e, FaultOfSummary(i), err
		}
	}
	if !HasFaultDetails(i) {
		return e, FaultOfSummary(i), nil
	}
	course, err := app.Course(ctx, i.ID)
	if err != nil {
		return e, FaultOfSummary(i), err
	}
	course.AddFailures(&e)
	app.AddCauses(ctx, &e)
	return e, FaultOf(e, course), nil
}

// FaultOfWorkflow returns the error with which an instance has failed or stalled, or nil. It may only wrap a step's error.
func FaultOfWorkflow(e workflowapi.Explanation) *Fault {
	f := FaultOfSummary(e.Instance)
	if f != nil {
		f.Type = cmp.Or(f.Type, e.ErrorType)
		f.Stack = e.StackTrace
	}
	return f
}

// FaultOf returns the fault of an explanation to which the course has added its failures, or nil.
func FaultOf(e workflowapi.Explanation, course Course) *Fault {
	f := FaultOfWorkflow(e)
	switch {
	case f == nil && e.Status == "RUNNING":
		return mostRepeated(e.Waits, course.Steps)
	case f == nil, len(e.FailedSteps) == 0, !e.FailedSteps[0].Fatal:
		return f
	}
	for step := &e.FailedSteps[0]; step != nil; step = step.Cause {
		f.Step, f.Failures = phrase(step.Kind, step.Name), step.Attempts
		f.Type, f.Message, f.Stack = step.ErrorType, step.ErrorMessage, step.StackTrace
		if step.InstanceID != "" {
			f.Child, f.AppID = step.InstanceID, step.AppID
		}
	}
	return f
}

// mostRepeated returns the open step with the most failures, or nil.
func mostRepeated(waits []workflowapi.Wait, steps []*Step) *Fault {
	bySidecar := make(map[int32]workflowapi.Attempt)
	for _, w := range waits {
		if w.EventID != nil && w.Attempt.Number > 0 && !w.Attempt.Postponed {
			bySidecar[*w.EventID] = w.Attempt
		}
	}
	var found []*Fault
	for _, s := range steps {
		if f := repeated(s, bySidecar); f != nil {
			f.Step = phrase(s.Kind, s.Name)
			f.Retry.Attempt = f.Failures + 1
			found = append(found, f)
		}
	}
	if len(found) == 0 {
		return nil
	}
	most := slices.MaxFunc(found, func(a, b *Fault) int { return a.Failures - b.Failures })
	most.Retry.Others = len(found) - 1
	return most
}

// repeated returns nil unless the sidecar or the workflow repeats a step. Only the workflow's attempts are in the history.
func repeated(s *Step, bySidecar map[int32]workflowapi.Attempt) *Fault {
	last := s.Last()
	isOpen := last.End.IsZero()
	if a, ok := bySidecar[last.EventID]; ok && isOpen {
		return &Fault{Type: a.LastErrorType, Message: a.LastError, Failures: a.Number - 1, Retry: &FaultRetry{Max: a.Max, Due: a.Next}}
	}
	failures := len(s.Attempts)
	switch {
	case isOpen && failures > 1:
		failures--
	case last.RetryAt.IsZero():
		return nil
	}
	failed := s.Attempts[failures-1]
	return &Fault{
		Child: failed.Instance, AppID: s.AppID, Type: failed.ErrorType, Message: failed.Error, Stack: failed.StackTrace,
		Failures: failures, Retry: &FaultRetry{Due: last.RetryAt},
	}
}

func phrase(kind, name string) string {
	if kind == ChildStep {
		return "child workflow " + name
	}
	return "activity " + name
}
