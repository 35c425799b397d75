package dashboard

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

type workflowList struct {
	appChoice
	// Counts has the statuses that occur, whichever the filter chooses, and All is their sum.
	Counts    []statusCount
	All       int
	Instances []*instance
	Names     []string
	HasKeys   bool
	HasQueued bool
	Total     int
	Bulk      []bulkButton
	// Errors groups the stalled or the failed instances, and RetryLinks has the action for each group.
	Errors     workflows.ErrorGroups
	RetryLinks []string
	// Examples has the newest instance of each group.
	Examples []*instance
	// Rerun counts the failed instances whose work a rerun has taken over, and Unchecked the rows that may hide a retry.
	Rerun, Unchecked int

	Next, Command string
}

type statusCount struct {
	instance
	Count int
}

// workflowQuery returns the filter of the list.
func (r *request) workflowQuery() (q workflowapi.Query, err error) {
	q = workflowapi.Query{Name: r.Get("name"), Key: r.Get("key"), IDPrefix: r.Get("prefix"), Statuses: strings.Fields(strings.ToUpper(r.Get("status")))}
	if age := r.Get("age"); age != "" {
		if q.CreatedAfter, err = workflows.ParseAge(age, r.now()); err != nil {
			return q, fmt.Errorf("invalid age %q: %w", age, err)
		}
	}
	return q, nil
}

// rankByWorkflows prefers an app that can run its instances to one in which somebody has started one by mistake.
func (r *request) rankByWorkflows(ctx context.Context, id string) int {
	const idle, withoutWorker, withWorker = 0, 1, 2
	rank, _ := withWorkflows(ctx, r, id, func(app *workflows.App) (int, error) { // after an error, it has nothing to show
		page, err := app.Page(ctx, workflowapi.Query{Limit: 1})
		switch {
		case page.Total == 0:
			return idle, err
		case app.HasWorker(ctx):
			return withWorker, nil
		}
		return withoutWorker, nil
	})
	return rank
}

func loadWorkflows(ctx context.Context, r *request) (any, error) {
	choice, err := r.chooseApp(ctx, r.rankByWorkflows)
	if err != nil {
		return nil, err
	}
	q, err := r.workflowQuery()
	if err != nil {
		return nil, err
	}
	q.Limit, q.Token = pageSize, r.Get("page")
	l := workflowList{appChoice: choice, Command: r.Command(arguments("workflow list", nil,
		"--app-id", choice.App, "--filter-name", q.Name, "--filter-key", q.Key, "--filter-id-prefix", q.IDPrefix,
		"--filter-status", strings.Join(q.Statuses, ","), "--filter-max-age", r.Get("age"))...)}
	page, err := withWorkflows(ctx, r, l.App, func(app *workflows.App) (workflowapi.Page, error) {
		page, err := app.Page(ctx, q)
		if err == nil && len(q.Statuses) > 0 {
			page.Counts, err = attention.CountWorkflows(ctx, app, q, workflowapi.Statuses()...)
		}
		if err == nil && (page.Counts["STALLED"] > 0 || slices.Contains(q.Statuses, "FAILED")) {
			l.Errors, err = app.ByError(ctx, q)
		}
		if err == nil {
			l.addRows(ctx, r, app, q, page)
		}
		return page, err
	})
	if err != nil {
		l.Problem = r.server.failure(r, err)
	}
	for _, status := range workflowapi.Statuses() {
		if n := page.Counts[status]; n > 0 || slices.Contains(q.Statuses, status) {
			l.All += n
			if status == "FAILED" {
				n -= l.Rerun
			}
			l.Counts = append(l.Counts, statusCount{instance{Instance: workflowapi.Instance{Status: status}}, n})
		}
	}
	l.Total, l.Next, l.Bulk = page.Total, page.Token, r.bulkButtons(l.App, q, page)
	for _, g := range l.Errors.Groups {
		l.RetryLinks = append(l.RetryLinks, r.bulkLink(workflowapi.Retry, l.App, q, page, g.Count+l.Errors.Unread, "error", g.ID))
	}
	return l, nil
}

func (l *workflowList) addRows(ctx context.Context, r *request, app *workflows.App, q workflowapi.Query, page workflowapi.Page) {
	now := r.now() // it reads a file
	for _, i := range page.Instances {
		l.Instances, l.Names = append(l.Instances, &instance{Instance: i, now: now}), append(l.Names, i.Name)
		l.HasKeys = l.HasKeys || i.Key != ""
		l.HasQueued = l.HasQueued || i.Queue != nil
	}
	slices.Sort(l.Names)
	l.Names = slices.Compact(l.Names)
	for _, g := range l.Errors.Groups {
		l.Examples = append(l.Examples, &instance{Instance: g.Newest})
	}
	l.Unchecked = r.server.faults.fill(ctx, app, slices.Concat(l.Examples, l.Instances))

	q.Statuses = []string{"FAILED"}
	unresolved, _ := attention.Unresolved(ctx, app.Page, q, page.Counts["FAILED"])
	l.Rerun = max(page.Counts["FAILED"]-unresolved, 0)
}
