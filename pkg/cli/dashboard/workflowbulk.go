package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// maxNamedFailures is how many instances the error of a bulk action names.
const maxNamedFailures = 5

// bulkAction changes all instances of a filter.
type bulkAction struct{ Action, Verb, Done, Icon, Class, Warning string }

func bulkActions() []bulkAction {
	return []bulkAction{
		{workflowapi.Retry, "Retry", "Retried", "restart", "", "The instances go on under their IDs, and no step with a recorded result runs again. Those that cannot go on safely are left as they are."},
		{workflowapi.Suspend, "Suspend", "Suspended", "pause", "", "Running activities continue. Their results, events and timers wait until you resume the instances."},
		{workflowapi.Resume, "Resume", "Resumed", "play", "", "The instances continue where they were suspended."},
		{workflowapi.Terminate, "Terminate", "Terminated", "stop", "danger", "The instances and their child workflows stop immediately. No more of their code runs, including compensation."},
		{workflowapi.Purge, "Purge", "Purged", "trash", "danger", "This deletes the instances with their histories and their child workflows, and cannot be undone."},
	}
}

type bulkButton struct {
	bulkAction
	Count int
	Link  string
}

// bulkButtons returns the actions that have an effect on instances of the list. Retry belongs to the groups of errors,
// because it does not help every failed or stalled instance.
func (r *request) bulkButtons(app string, q workflowapi.Query, page workflowapi.Page) (buttons []bulkButton) {
	for _, a := range bulkActions() {
		narrow, err := workflows.Change{Action: a.Action}.Narrow(q)
		count := 0
		for _, status := range narrow.Statuses {
			count += page.Counts[status]
		}
		onlyForbidsRetry := a.Action == workflowapi.Terminate && slices.Contains(narrow.Statuses, "FAILED")
		if err == nil && count > 0 && a.Action != workflowapi.Retry && !onlyForbidsRetry {
			buttons = append(buttons, bulkButton{a, count, r.bulkLink(a.Action, app, q, page, count)})
		}
	}
	return buttons
}

// bulkLink has the number that the user confirms, and leaves out the instances that are created after the page has
// loaded. more has the names and values of further parameters.
func (r *request) bulkLink(action, app string, q workflowapi.Query, page workflowapi.Page, count int, more ...string) string {
	before := ""
	if q.Token == "" && len(page.Instances) > 0 && !page.Instances[0].Created.IsZero() {
		before = firstCreated(page.Instances[0]).Add(time.Nanosecond).UTC().Format(time.RFC3339Nano)
	}
	return link("workflows-"+action, append([]string{
		"app", app, "name", q.Name, "key", q.Key, "prefix", q.IDPrefix,
		"status", r.Get("status"), "age", r.Get("age"), "before", before, "count", strconv.Itoa(count),
	}, more...)...)
}

func firstCreated(i workflowapi.Instance) time.Time { return cmp.Or(i.FirstCreated, i.Created) }

func (a bulkAction) plan(r *request) (plan, error) {
	confirmed, err := strconv.Atoi(r.Get("count"))
	if err != nil || confirmed < 1 {
		return plan{}, fmt.Errorf("%q is not a number of instances: use the buttons of the list", r.Get("count"))
	}
	change := workflows.Change{Action: a.Action}
	verb := a.Verb
	if a.Action == workflowapi.Retry {
		change.Error, verb = r.Get("error"), "Retry up to" // The count may include instances whose errors were not read.
	}
	q, err := r.workflowQuery()
	if err == nil {
		q, err = change.Narrow(q)
	}
	if err != nil {
		return plan{}, err
	}
	// The query's CreatedBefore would also leave out the instances that have continued as new since the page has loaded.
	var before time.Time
	if text := r.Get("before"); text != "" {
		if before, err = time.Parse(time.RFC3339Nano, text); err != nil {
			return plan{}, fmt.Errorf("%q is not a timestamp: use the buttons of the list", text)
		}
	}
	isNew := func(i workflowapi.Instance) bool { return !before.IsZero() && !firstCreated(i).Before(before) }
	return plan{
		Title: fmt.Sprintf("%s %s of %s", verb, quantity.Count(confirmed, "instance"), r.Get("app")), Warning: a.Warning,
		Command: r.Command(arguments("workflow "+a.Action, nil, "--app-id", r.Get("app"), "--filter-name", q.Name,
			"--filter-key", q.Key, "--filter-id-prefix", q.IDPrefix, "--filter-error", change.Error,
			"--filter-status", strings.Join(q.Statuses, ","), "--filter-max-age", r.Get("age"), "--filter-min-age", r.Get("before"))...),
		run: func(ctx context.Context) (outcome, error) {
			return withWorkflows(ctx, r, r.Get("app"), func(app *workflows.App) (outcome, error) {
				instances, err := app.Select(ctx, change, q)
				if err != nil {
					return outcome{}, err
				}
				instances = slices.DeleteFunc(instances, isNew)
				if len(instances) > confirmed {
					return outcome{}, fmt.Errorf("nothing was changed, because %d instances match by now, not %d: check the list and try again", len(instances), confirmed)
				}
				return a.apply(ctx, app, instances)
			})
		},
	}, nil
}

// apply returns an error unless every instance was changed or skipped. The error also says how many were.
func (a bulkAction) apply(ctx context.Context, app *workflows.App, instances []workflowapi.Instance) (outcome, error) {
	var changed, skipped int
	var failures []string
	var example string
	stopped := app.ApplyAll(ctx, workflows.Change{Action: a.Action}, instances, func(r workflows.Result) {
		switch {
		case r.Err != nil:
			failures = append(failures, printable.Line(r.ID+": "+r.Err.Error()))
		case r.Skipped != "":
			skipped++
			example = r.ID + ": " + r.Skipped
		default:
			changed++
		}
	})
	report := fmt.Sprintf("%s %d of %s.", a.Done, changed, quantity.Count(len(instances), "instance"))
	if skipped > 0 && a.Action == workflowapi.Retry {
		report += fmt.Sprintf(" Skipped %d, such as %s.", skipped, printable.Line(example))
	} else if skipped > 0 {
		report += fmt.Sprintf(" Skipped %d that had changed meanwhile.", skipped)
	}
	if len(failures) > 0 {
		slices.Sort(failures)
		report += fmt.Sprintf(" %d failed:\n%s", len(failures), strings.Join(failures[:min(len(failures), maxNamedFailures)], "\n"))
		if len(failures) > maxNamedFailures {
			report += "\n…"
		}
	}
	switch {
	case stopped != nil:
		return outcome{}, fmt.Errorf("%s\nThe action stopped before the rest: %w", report, stopped)
	case len(failures) > 0:
		return outcome{}, errors.New(report)
	}
	return outcome{Message: report}, nil
}
