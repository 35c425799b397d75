package workflows

import (
	"cmp"
	"context"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

const (
	// maxFailedSteps limits the failed steps of an explanation.
	maxFailedSteps = 10
	// maxCauses is how many generations of children Explain reads to find the cause of a failure.
	maxCauses = 5
)

// Explain is Waits with the trace and the failures in the instance's history, if that can be read. If a child in the same app has
// made the instance fail, it finds the cause in the child too.
func (a *App) Explain(ctx context.Context, id string) (workflowapi.Explanation, error) {
	e, err := a.Waits(ctx, id)
	if err != nil {
		return e, err
	}
	// The waits say why a history cannot be read.
	if course, err := a.Course(ctx, id); err == nil {
		e.TraceID = course.TraceID
		course.AddFailures(&e)
	}
	a.AddCauses(ctx, &e)
	return e, ctx.Err()
}

// AddCauses follows the fatal step of an explanation into the children in the same app, as far as they can be read.
func (a *App) AddCauses(ctx context.Context, e *workflowapi.Explanation) {
	step := fatalOf(e.FailedSteps)
	for range maxCauses {
		if step == nil || step.Kind != ChildStep || cmp.Or(step.AppID, a.ID) != a.ID {
			break
		}
		if child, err := a.Course(ctx, step.InstanceID); err == nil {
			step.Cause = fatalOf(child.failedSteps(nil))
		}
		step = step.Cause
	}
}

func fatalOf(steps []workflowapi.FailedStep) *workflowapi.FailedStep {
	if len(steps) == 0 || !steps[0].Fatal {
		return nil
	}
	return &steps[0]
}

// AddFailures adds the instance's own error and its failed steps to an explanation.
func (c Course) AddFailures(e *workflowapi.Explanation) {
	e.ErrorType = c.failure.GetErrorType()
	e.StackTrace = cmp.Or(c.failure.GetStackTrace().GetValue(), e.StackTrace) // The sidecar gives that of a stall.
	if c.failure == nil && e.StallReason == workflowapi.StallFailure {
		c.failure = &protos.TaskFailureDetails{ErrorType: e.StallErrorType, ErrorMessage: e.StallError}
	}
	steps := c.failedSteps(e.FailedSteps)
	kept := min(len(steps), maxFailedSteps)
	e.FailedSteps, e.MoreFailedSteps = steps[:kept], len(steps)-kept
}

// failedSteps returns the steps whose last result is a failure: the fatal one, then the others, the latest first.
// hidden has the failures of which the sidecar knows more than the history shows. Their steps get its count of attempts.
func (c Course) failedSteps(hidden []workflowapi.FailedStep) (failed []workflowapi.FailedStep) {
	for _, s := range c.Steps {
		attempts := s.Attempts
		if i := slices.IndexFunc(hidden, func(h workflowapi.FailedStep) bool { return h.Kind == s.Kind && h.EventID == s.Last().EventID }); i >= 0 {
			step := hidden[i]
			step.Attempts += len(attempts) - 1
			s.counted = step.Attempts
			failed = append(failed, step)
			continue
		}
		if len(attempts) > 1 && s.Last().End.IsZero() { // a retry runs
			attempts = attempts[:len(attempts)-1]
		}
		last := attempts[len(attempts)-1]
		if !last.Failed {
			continue
		}
		failed = append(failed, workflowapi.FailedStep{
			Kind: s.Kind, Name: s.Name, AppID: s.AppID, InstanceID: last.Instance, EventID: last.EventID, Attempts: len(attempts), Time: last.End,
			ErrorType: last.ErrorType, ErrorMessage: last.Error, StackTrace: last.StackTrace,
		})
	}
	slices.SortStableFunc(failed, func(a, b workflowapi.FailedStep) int { return b.Time.Compare(a.Time) })
	if i := c.fatal(failed); i >= 0 {
		fatal := failed[i]
		fatal.Fatal = true
		failed = slices.Insert(slices.Delete(failed, i, i+1), 0, fatal)
	}
	return failed
}

// fatal returns the index of the step that has made the instance fail, or -1.
func (c Course) fatal(failed []workflowapi.FailedStep) int {
	steps := make([]workflowhistory.FailedStep, len(failed))
	for i, s := range failed {
		steps[i] = workflowhistory.FailedStep{ID: s.EventID, Message: s.ErrorMessage, Type: s.ErrorType}
		if s.Kind == ChildStep {
			steps[i].Child = s.Name
		}
	}
	return workflowhistory.FatalStep(c.failure, steps)
}
