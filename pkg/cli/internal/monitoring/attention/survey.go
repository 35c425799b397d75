package attention

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/finding"
	"github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/source"
	"github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/internal/system/panics"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/cli/topics"
	"github.com/hyperdapr/dapr/pkg/cli/workflows"
	"github.com/hyperdapr/dapr/pkg/quantity"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// responding returns the apps of which a sidecar may respond and fits. OfApps reports the others.
func responding(running []traffic.App, fits func(traffic.Sidecar) bool) (ids []string) {
	for _, a := range running {
		if slices.ContainsFunc(a.Sidecars, func(s traffic.Sidecar) bool { return s.Silent == "" && fits(s) }) {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

// Workflows returns the apps that have failed or stalled workflows.
func Workflows(ctx context.Context, src source.Source, s System) []Item {
	ids := responding(s.Running, func(traffic.Sidecar) bool { return true }) // instances outlive their workers
	found := make([][]Item, len(ids))
	var group panics.Group
	group.SetLimit(scansAtOnce)
	for i, id := range ids {
		group.Go(func() error {
			found[i] = workflowsOf(ctx, src, id)
			return nil
		})
	}
	_ = group.Wait() // none fails
	return slices.Concat(found...)
}

func workflowsOf(ctx context.Context, src source.Source, id string) (found []Item) {
	statuses := []string{"FAILED", "STALLED"}
	all, err := src.Sidecars(ctx, id)
	if err != nil {
		if ids, failed := src.AppIDs(ctx); failed == nil && !slices.Contains(ids, id) {
			return nil // it has just stopped
		}
	}
	var app *workflows.App
	if err == nil {
		app, err = workflows.Open(ctx, all, src.Namespace)
	}
	var counts map[string]int
	if err == nil {
		defer app.Close()
		counts, err = CountWorkflows(ctx, app, workflowapi.Query{}, statuses...)
	}
	if err != nil && sidecarapi.ErrorCode(err) != CodeNoWorkflows {
		return []Item{Unread("the workflows of "+id, err, place("workflows", "app", id))}
	}
	for _, status := range statuses {
		if n := counts[status]; n > 0 {
			found = append(found, Item{
				Tone: "bad", Icon: "workflows", Title: id + " has " + quantity.Count(n, strings.ToLower(status)+" workflow"), Text: lastFailure(ctx, app, status),
				Place: place("workflows", "app", id, "status", status),
			})
		}
	}
	return found
}

// lastFailure returns the error of the newest instance with a status, or "".
func lastFailure(ctx context.Context, app *workflows.App, status string) string {
	page, _ := app.Page(ctx, workflowapi.Query{Statuses: []string{status}, Limit: 1}) // the count is useful without it
	if len(page.Instances) == 0 {
		return ""
	}
	i := page.Instances[0]
	return "The newest is " + i.ID + " of " + i.Name + after(": ", cmp.Or(i.Failure, i.Stall))
}

// CountWorkflows returns how many instances of a query have each of the statuses. Without an index, the sidecar scans.
func CountWorkflows(ctx context.Context, app *workflows.App, q workflowapi.Query, statuses ...string) (map[string]int, error) {
	q.Statuses, q.Limit, q.Token = statuses, 1, ""
	page, err := app.Page(ctx, q)
	if err != nil || page.Counts != nil || page.Total == 0 {
		return page.Counts, err
	}
	counts := map[string]int{}
	for _, status := range statuses { // an older sidecar has only totals
		q.Statuses = []string{status}
		if page, err = app.Page(ctx, q); err != nil {
			return nil, err
		}
		counts[status] = page.Total
	}
	return counts, nil
}

// HasDeadLetters reports whether a subscriber is known to have any.
func HasDeadLetters(s topics.Subscriber) bool {
	return s.DeadLetters != nil && s.DeadLetters.Events > 0
}

// Findings are the results of "dapr doctor".
type Findings struct{ Problems, Passed []finding.Finding }

// Examine runs the checks of "dapr doctor". command is the line that runs them without a time limit.
func Examine(ctx context.Context, src source.Source, command string) *Findings {
	f := &Findings{}
	for _, found := range src.Examine(ctx) {
		if found.Level == finding.Warning || found.Level == finding.Error {
			f.Problems = append(f.Problems, found)
		} else {
			f.Passed = append(f.Passed, found)
		}
	}
	if ctx.Err() != nil {
		f.Problems = append(f.Problems, finding.Finding{Check: "doctor", Level: finding.Warning, Found: "some checks timed out", Fix: command})
	}
	return f
}
