package mcpserver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

type workflowsInput struct {
	App      string `json:"app" jsonschema:"app ID"`
	Status   string `json:"status,omitempty" jsonschema:"only instances with this status, such as FAILED, STALLED or RUNNING"`
	Name     string `json:"name,omitempty" jsonschema:"only instances of this workflow"`
	Key      string `json:"key,omitempty" jsonschema:"only instances with this key, such as a tenant"`
	IDPrefix string `json:"idPrefix,omitempty" jsonschema:"only instances whose ID begins with this"`
	ID       string `json:"id,omitempty" jsonschema:"instance ID, for its explanation"`
	History  bool   `json:"history,omitempty" jsonschema:"with id: show its events instead"`
	paged
}

func (s *server) addWorkflows() {
	add(s, reads("workflows", "Workflows",
		"Lists an app's workflow instances. With id, explains one: which activity failed, with its stack trace, or what it waits for and how to unblock it."),
		withSource(readWorkflows))
}

// workflows connects to a sidecar of an app. Call Close afterwards.
func (c *call) workflows(ctx context.Context, app string) (*workflows.App, error) {
	all, err := c.Sidecars(ctx, app)
	if err != nil {
		return nil, err
	}
	return workflows.Open(ctx, all, c.Namespace)
}

func readWorkflows(ctx context.Context, c *call, in workflowsInput) (response, error) {
	status := strings.ToUpper(in.Status)
	if err := cmp.Or(given("app", in.App), oneOf("status", status, workflowapi.Statuses()...), inPath("id", in.ID)); err != nil {
		return response{}, err
	}
	app, err := c.workflows(ctx, in.App)
	if err != nil {
		return response{}, err
	}
	defer app.Close()
	switch {
	case in.ID != "" && in.History:
		return history(ctx, app, in)
	case in.ID != "":
		return c.explain(ctx, app, in)
	}
	q := workflowapi.Query{Name: in.Name, Key: in.Key, IDPrefix: in.IDPrefix, Statuses: strings.Fields(status), Limit: wanted(in.Skip)}
	found, _, err := app.List(ctx, q)
	slices.Reverse(found)
	a := response{title: "Instances, newest first.", whole: "Give id.", next: "Give id to see why an instance failed, or what it waits for."}
	list(&a, found, in.Skip, func(i workflowapi.Instance) any { return describeInstance(i) })
	if len(a.items) == 0 {
		a.title, a.next = "No instances match.", `Leave out the filters, or give another app.`
	}
	hasStalled := slices.ContainsFunc(found, func(i workflowapi.Instance) bool { return i.Status == "STALLED" })
	if err == nil && in.Skip == 0 && (hasStalled || status == "FAILED") {
		var groups workflows.ErrorGroups
		groups, err = app.ByError(ctx, q)
		c.addErrorGroups(&a, groups)
	}
	return a, err
}

func (c *call) addErrorGroups(a *response, found workflows.ErrorGroups) {
	if len(found.Groups) == 0 {
		return
	}
	a.title = "The errors that have stopped instances, the most frequent first. Then instances, newest first."
	a.next += " After a fix, " + c.change("steer_workflow", "dapr workflow retry --filter-error") + " retries an errorGroup."
	for _, g := range found.Groups {
		i := g.Newest
		a.about = append(a.about, object{"errorGroup", g.ID, "instances", g.Count, "workflow", i.Name, "newest", i.ID, "errorType", i.StallErrorType, "error", cmp.Or(i.StallError, i.Failure)})
	}
	if found.More+found.Unread > 0 {
		a.about = append(a.about, object{"smallerGroups", found.More, "instancesNotGrouped", found.Unread})
	}
}

func describeInstance(i workflowapi.Instance) object {
	return object{
		"id", i.ID, "workflow", i.Name, "key", i.Key, "status", i.Status, "created", i.Created, "updated", i.Updated, "parent", i.Parent, "rerunAs", i.RerunAs,
		"customStatus", payload([]byte(i.CustomStatus)), "failure", i.Failure, "stall", i.Stall, "orderingKey", i.OrderingKey, "queue", i.QueueText(),
	}
}

func optional(text *string) any { return payload([]byte(*cmp.Or(text, new(string)))) }

func (c *call) explain(ctx context.Context, app *workflows.App, in workflowsInput) (response, error) {
	e, err := app.Explain(ctx, in.ID)
	a := response{
		title: "One instance, then its failed steps, what it waits for, its earlier retries, and the events that it has not consumed.", long: true, whole: `"dapr workflow explain -o json" prints them.`,
		about: []any{append(describeInstance(e.Instance), "errorType", e.ErrorType, "stackTrace", e.StackTrace, "input", optional(e.Input), "output", optional(e.Output),
			"remedy", e.Remedy, "retryRefused", e.RetryRefused)},
		next: "Give history=true for all events. After a fix, " + c.change("steer_workflow", "dapr workflow") + " can do what a remedy says.",
	}
	var items []any
	if call := attention.FindFailedCall(ctx, c.Source, e); call != nil {
		a.about = append(a.about, object{
			"failedCallOf", call.Activity, "calledApp", call.AppID, "call", call.Call, "error", call.Error, "time", call.Time, "itsLog", call.Lines,
			"details", details("logs", "trace", e.TraceID),
		})
	}
	for _, step := range e.FailedSteps {
		for cause := &step; cause != nil; cause = cause.Cause {
			items = append(items, object{
				"failedStep", cause.Name, "kind", cause.Kind, "fatal", cause.Fatal, "app", cause.AppID, "child", cause.InstanceID, "eventId", &cause.EventID,
				"attempts", cause.Attempts, "time", cause.Time, "errorType", cause.ErrorType, "error", cause.ErrorMessage, "stackTrace", cause.StackTrace,
			})
		}
	}
	for _, wait := range e.Waits {
		items = append(items, object{"waitsFor", wait.What, "since", wait.Since, "until", wait.Until, "app", wait.AppID, "child", wait.InstanceID, "remedy", wait.Remedy})
	}
	for _, name := range e.StillHeld {
		items = append(items, object{"stillHeld", name})
	}
	for _, retry := range slices.Backward(e.Retries) {
		items = append(items, object{"retried", retry.Time, "errorType", retry.ErrorType, "error", retry.ErrorMessage, "steps", len(retry.Steps) + retry.MoreSteps})
		for _, step := range retry.Steps {
			items = append(items, object{"retriedStep", step.Name, "eventId", &step.EventID, "time", step.Time, "errorType", step.ErrorType, "error", step.ErrorMessage})
		}
	}
	for _, u := range e.Unconsumed {
		items = append(items, object{"unconsumedEvent", u.Name, "count", u.Count, "arrived", u.Time, "note", u.Note})
	}
	if more := e.More + e.MoreFailedSteps; more > 0 {
		a.omitted = fmt.Sprintf("%d more failed or open steps. Give history=true.", more)
	}
	list(&a, items, in.Skip, same)
	return a, err
}

func history(ctx context.Context, app *workflows.App, in workflowsInput) (response, error) {
	events, err := app.History(ctx, in.ID)
	a := response{
		title: "A history of " + quantity.Count(len(events), "event") + ", oldest first.", size: 2 * pageSize, whole: `"dapr workflow history -o json" prints them.`,
		next: `Leave out history for the explanation, or pass the time of an event to "logs" as at.`,
	}
	list(&a, events, in.Skip, func(e workflows.Event) any {
		return object{"event", e.Type, "step", e.Name, "eventId", e.ID, "time", e.Timestamp, "note", e.Details, "apps", e.Router, "data", optional(e.Data)}
	})
	return a, err
}
