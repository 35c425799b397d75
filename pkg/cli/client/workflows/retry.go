package workflows

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// retriesAtOnce is how many instances ApplyAll retries at the same time. Each retry takes several round trips to the store.
const retriesAtOnce = 64

func (a *App) retry(ctx context.Context, c Change, id string) Result {
	var done workflowapi.Retried
	r := Result{ID: id}
	r.Err = a.call(ctx, http.MethodPost, id, workflowapi.Retry, c.ActionRequest, &done)
	if c.GiveUp && done.Status != "" && done.Status != "FAILED" {
		r.Skipped = "its code no longer fails, and it is " + done.Status
	}
	if done.Parent != "" {
		r.withParent = true
		r.Hint = "A parent that has failed with its child goes on too."
	}
	if len(done.Held) > 0 {
		r.Hint = strings.TrimSpace(r.Hint + ` An activity for which the workflow does not wait is held until it does. "dapr workflow explain" shows it.`)
	}
	return r
}

// retriedFamilies has the instances whose children one command has retried. A child that has failed again since then would
// otherwise reopen its whole family once more. It is safe for concurrent use.
type retriedFamilies struct{ parents sync.Map }

func (f *retriedFamilies) covers(i workflowapi.Instance) bool {
	_, ok := f.parents.Load(i.Parent)
	return ok
}

func (f *retriedFamilies) note(i workflowapi.Instance, r Result) {
	if wasRetried := r.Err == nil && r.Skipped == ""; wasRetried || f.covers(i) {
		f.parents.Store(i.ID, true)
	}
	if r.withParent && i.Parent != "" {
		f.parents.Store(i.Parent, true)
	}
}

func isRefusedRetry(err error) bool {
	return slices.Contains([]string{workflowapi.CodeRetryRefused, workflowapi.CodeStillFails, workflowapi.CodeConflict}, sidecarapi.ErrorCode(err))
}

// skipRefusal turns the refusal to retry a selected FAILED instance into a skip. Many instances fail for good, such as an
// order that was refunded, and would otherwise fail each later command for all instances. A conflict stays an error,
// because it passes, as with an older sidecar or a suspended parent.
func skipRefusal(r Result, i workflowapi.Instance) Result {
	if i.Status != "FAILED" || !isRefusedRetry(r.Err) || sidecarapi.ErrorCode(r.Err) == workflowapi.CodeConflict {
		return r
	}
	return Result{ID: i.ID, Skipped: r.Err.Error(), Hint: `Some instances were not retried. "dapr workflow explain" shows what would help each of them.`}
}

// RetryRefusals returns a skipped Result for each of the instances that a retry is known to refuse. It reads their
// explanations, because an older sidecar would take a dry run for a retry.
func (a *App) RetryRefusals(ctx context.Context, instances []workflowapi.Instance) ([]Result, error) {
	refusals := make([]Result, len(instances))
	group, ctx := panics.WithContext(ctx)
	group.SetLimit(atOnce)
	for n, i := range instances {
		group.Go(func() error {
			var e workflowapi.Explanation
			err := a.call(ctx, http.MethodGet, i.ID, workflowapi.ExplainPart, nil, &e)
			if sidecarapi.ErrorCode(err) == workflowapi.CodeNotFound {
				return nil
			}
			if at := slices.IndexFunc(e.Waits, func(w workflowapi.Wait) bool { return w.Kind == "stalled" }); at >= 0 {
				e.Remedy = e.Waits[at].Remedy
			}
			if e.RetryRefused != "" {
				refusals[n] = Result{ID: i.ID, Skipped: e.Remedy}
			}
			return err
		})
	}
	err := group.Wait()
	return slices.DeleteFunc(refusals, func(r Result) bool { return r.ID == "" }), err
}

// AddRetries adds a step for each retry, and gives the tasks the failed attempts that those have removed from the history.
func (c *Course) AddRetries(retries []workflowapi.EarlierRetry) {
	for _, retry := range retries {
		for _, failed := range retry.Steps {
			c.addRetriedAttempt(failed, retry)
		}
		at := len(c.Steps)
		for at > 0 && c.Steps[at-1].Attempts[0].Begin.After(retry.Time) {
			at--
		}
		c.Steps = slices.Insert(c.Steps, at, &Step{Kind: ControlStep, Name: "Retried", Attempts: []*Attempt{{Begin: retry.Time, End: retry.Time}}})
	}
}

func (c *Course) addRetriedAttempt(failed workflowapi.RetriedStep, retry workflowapi.EarlierRetry) {
	for _, s := range c.Steps {
		if s.Kind != ActivityStep && s.Kind != ChildStep {
			continue
		}
		for at, next := range slices.Backward(s.Attempts) {
			if next.EventID == failed.EventID {
				s.Attempts = slices.Insert(s.Attempts, at, &Attempt{
					EventID: next.EventID, Instance: next.Instance, Begin: next.Begin, End: failed.Time,
					Failed: true, Error: cmp.Or(failed.ErrorMessage, failed.ErrorType), ErrorType: failed.ErrorType,
				})
				next.Begin = retry.Time
				return
			}
		}
	}
}
