package workflows

import (
	"context"
	"net/http"
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// RetryHint is for a user who tries another action on a failed or stalled instance.
const RetryHint = `To continue an instance after an error, use "dapr workflow retry".`

// sendAndJudge changes an instance, and marks the result as skipped if the change could not move it. It sends the request
// anyway, because the instance may have changed since it was read.
func (a *App) sendAndJudge(ctx context.Context, c Change, i workflowapi.Instance) Result {
	var futile bool
	if c.mayBeFutile(i) {
		// The status hides the suspension of a stalled instance, and a resumption that waits for a worker.
		var e workflowapi.Explanation
		if err := a.call(ctx, http.MethodGet, i.ID, workflowapi.ExplainPart, nil, &e); err == nil {
			i.StallReason = e.StallReason
			futile = c.isFutile(e)
		}
	}
	r := a.send(ctx, c, i.ID)
	if r.Err != nil {
		return r
	}
	if futile {
		r.Skipped = "it is " + i.Status
	}
	if hint := c.hint(i); hint != "" {
		r.Hint = hint
	}
	return r
}

// hasUnawaited reports whether an instance has completed, and still has activities to run.
func (a *App) hasUnawaited(ctx context.Context, i workflowapi.Instance) bool {
	if i.Status != "COMPLETED" {
		return false
	}
	var e workflowapi.Explanation
	err := a.call(ctx, http.MethodGet, i.ID, workflowapi.ExplainPart, nil, &e)
	return err == nil && e.HasUnawaited
}

func (c Change) mayBeFutile(i workflowapi.Instance) bool {
	switch c.Action {
	case workflowapi.Suspend, workflowapi.Resume:
		return !slices.Contains(c.statuses(), i.Status)
	case workflowapi.Recover:
		return i.Status == "STALLED"
	}
	return false
}

func (c Change) isFutile(e workflowapi.Explanation) bool {
	waitsFor := func(kind string) bool {
		return slices.ContainsFunc(e.Waits, func(w workflowapi.Wait) bool { return w.Kind == kind })
	}
	switch c.Action {
	case workflowapi.Suspend:
		return waitsFor("suspended")
	case workflowapi.Resume:
		return !waitsFor("suspended")
	}
	return !waitsFor("recovery")
}

// hint returns Result.Hint for the actions that sound as if they changed the status of a failed or stalled instance.
func (c Change) hint(i workflowapi.Instance) string {
	switch {
	case c.Action == workflowapi.Terminate && i.Status == "FAILED":
		return "A failed instance keeps its status, but cannot be retried after its termination."
	case c.Action != workflowapi.Resume && c.Action != workflowapi.Recover:
	case i.Status == "FAILED" || i.StallReason == workflowapi.StallFailure:
		return RetryHint
	case i.Status == "STALLED":
		return `"dapr workflow explain" shows what a stalled instance waits for.`
	}
	return ""
}
