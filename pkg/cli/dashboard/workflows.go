package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func (s *Server) addWorkflows() {
	s.view(view{path: "workflows", template: "workflows", title: "Workflows", icon: "workflows", parts: []part{
		{name: "workflows-list", every: listEvery, load: loadWorkflows},
	}})
	s.view(view{path: "workflow", template: "workflow", title: "Workflow", under: "workflows", parts: []part{
		{name: "workflow-course", every: refreshEvery, load: loadWorkflow},
	}})
	s.action("workflow-start", planStart)
	for _, a := range bulkActions() {
		s.action("workflows-"+a.Action, a.plan)
	}
	for _, action := range []string{
		workflowapi.Raise, workflowapi.Suspend, workflowapi.Resume, workflowapi.Terminate, workflowapi.Retry, workflowapi.Rerun, workflowapi.RerunFromFailure, workflowapi.Purge,
	} {
		s.action("workflow-"+action, func(r *request) (plan, error) { return planChange(r, action) })
	}
}

// withWorkflows calls use while it is connected to a sidecar of the app.
func withWorkflows[T any](ctx context.Context, r *request, id string, use func(*workflows.App) (T, error)) (none T, err error) {
	sidecars, err := r.sidecars(ctx, id)
	if err != nil {
		return none, err
	}
	app, err := workflows.Open(ctx, sidecars, r.Source.Namespace)
	if err != nil {
		return none, err
	}
	defer app.Close()
	return use(app)
}

type instance struct {
	workflowapi.Instance
	// now is when it was read, by the clock of the workflows.
	now time.Time
	// Fault is nil if the instance has none.
	Fault *workflows.Fault
	// Waiting is zero outside the list, and until the list has read the instance.
	Waiting waitSummary
}

// Retrying reports whether the instance runs, and repeats a step that has failed.
func (i instance) Retrying() bool {
	return i.Status == "RUNNING" && i.Fault != nil && i.Fault.Retry != nil
}

// Tone returns the style for the instance's status: "info", "ok", "warn", "bad" or "".
func (i instance) Tone() string {
	if i.Retrying() {
		return "warn"
	}
	if i.RerunAs != "" {
		return ""
	}
	return map[string]string{"RUNNING": "info", "PENDING": "info", "COMPLETED": "ok", "FAILED": "bad", "SUSPENDED": "warn", "STALLED": "warn"}[i.Status]
}

// Label returns the status as a word.
func (i instance) Label() string {
	if i.Retrying() {
		return "Retrying"
	}
	if i.RerunAs != "" {
		return "Failed, rerun"
	}
	first := min(1, len(i.Status))
	return i.Status[:first] + strings.ToLower(strings.ReplaceAll(i.Status[first:], "_", " "))
}

// Ended reports whether nothing more will happen.
func (i instance) Ended() bool { return i.Tone() != "info" && i.Tone() != "warn" }

// Note returns the custom status, without the quotes of a JSON string.
func (i instance) Note() string {
	note := i.CustomStatus
	_ = json.Unmarshal([]byte(note), &note) // any other value stays as it is
	return note
}

// InputText returns "" if there is no input.
func (i instance) InputText() string { return *cmp.Or(i.Input, new(string)) }

// OutputText returns "" if there is no output.
func (i instance) OutputText() string { return *cmp.Or(i.Output, new(string)) }

// Took returns how long the instance has run.
func (i instance) Took() time.Duration {
	if i.Ended() {
		return max(i.Updated.Sub(i.Created), 0)
	}
	return max(i.now.Sub(i.Created).Round(time.Second), time.Second)
}

type workflowCourse struct {
	instance
	Axis         axis
	App, TraceID string
	Waits        []wait
	MoreWaits    int
	Holders      []workflowapi.Holder
	Unconsumed   []workflowapi.UnconsumedEvent
	// LastFailedRun, RunOf and EventsOf link the instances that raise-or-start has made of one ID. Each may be "".
	LastFailedRun, RunOf, EventsOf string
	// Own is the error that has left the workflow's code, or nil. It wraps the Fault of a step.
	Own *workflows.Fault
	// FailedCall is nil unless another app is known to have failed the call of a failed activity.
	FailedCall *attention.FailedCall
	// Remedy says how a failed instance can go on. RetryRefused is "", or the word for why a retry would not help.
	Remedy       wait
	RetryRefused string
	// Event is the name of an event that the instance waits for, if the SDK has recorded it.
	Event   string
	Command string
	// FirstTask is the event id from which everything runs again, or "". The SDKs begin with 0 or 1.
	FirstTask string
	Steps     []step
	Pages     lanePages
}

// StalledByError reports whether the instance waits to be retried or given up.
func (w workflowCourse) StalledByError() bool {
	return w.Status == "STALLED" && w.StallReason == workflowapi.StallFailure
}

// CanRetry reports whether a retry may move the instance. A failed one has a remedy unless its history cannot be read.
func (w workflowCourse) CanRetry() bool {
	hasError := w.StalledByError() || w.Remedy.Remedy != ""
	return hasError && w.RetryRefused == "" || w.Pauses()
}

// CanRerunFromFailure reports whether that action may be accepted without force.
func (w workflowCourse) CanRerunFromFailure() bool {
	onlyIDIsRefused := slices.Contains([]string{"", workflowapi.RefusedReplaced, workflowapi.RefusedOrdered}, w.RetryRefused)
	return w.Status == "FAILED" && w.Parent == "" && w.EventsOf == "" && onlyIDIsRefused
}

// CanRerun reports whether a new instance can repeat all tasks.
func (w workflowCourse) CanRerun() bool { return w.Ended() && w.FirstTask != "" && w.Parent == "" }

// Pauses reports whether an activity has a pause that a retry would end.
func (w workflowCourse) Pauses() bool {
	return w.Status == "RUNNING" && slices.ContainsFunc(w.Waits, func(one wait) bool { return !one.Attempt.Next.IsZero() && !one.Attempt.Postponed })
}

// wait has the command with which a remedy ends apart from its text.
type wait struct {
	workflowapi.Wait
	Command string
}

func (r *request) waitOf(explained workflowapi.Wait, app string) wait {
	one := wait{Wait: explained}
	command := r.Command("workflow", "--app-id", app) + " "
	if parts := workflows.SplitRemedy(one.Remedy); len(parts) == 2 {
		one.Remedy, one.Command = parts[0], command+parts[1]
	} else { // Several commands stay in their sentence, because they are alternatives.
		one.Remedy = strings.Join(parts, command)
	}
	return one
}

func loadWorkflow(ctx context.Context, r *request) (any, error) {
	return withWorkflows(ctx, r, r.Get("app"), func(app *workflows.App) (any, error) {
		e, err := app.Waits(ctx, r.Get("id"))
		if r.Get("id") == "" || sidecarapi.ErrorCode(err) == workflowapi.CodeNotFound {
			return nil, &notice{
				Icon: "workflows", Title: app.ID + " has no instance with this ID", Text: "It may have been purged, or belong to another app.",
				Link: link("workflows", "app", app.ID), Label: "Show all instances",
			}
		} else if err != nil {
			return nil, err
		}
		course, err := app.Course(ctx, e.ID)
		w := workflowCourse{instance: instance{Instance: e.Instance, now: r.now()}, App: app.ID, TraceID: course.TraceID, MoreWaits: e.More, Unconsumed: e.Unconsumed}
		course.AddFailures(&e)
		app.AddCauses(ctx, &e)
		w.Fault, w.Own = workflows.FaultOf(e, course), workflows.FaultOfWorkflow(e)
		e.TraceID = course.TraceID
		w.FailedCall = r.server.calls.latest(ctx, r, e)
		course.AddRetries(e.Retries)
		w.Remedy = r.waitOf(workflowapi.Wait{Remedy: e.Remedy}, app.ID)
		w.RetryRefused = e.RetryRefused
		w.Holders = e.Holders
		w.LastFailedRun, w.RunOf, w.EventsOf = e.LastFailedRun, e.RunOf, e.EventsOf
		for _, explained := range e.Waits {
			one := r.waitOf(explained, app.ID)
			if one.Kind == "stalled" && w.StalledByError() {
				one.What = "a retry or fixed code" // The page begins with the error.
			}
			w.Waits = append(w.Waits, one)
			if one.Kind == "event" {
				w.Event = cmp.Or(w.Event, one.Name)
			}
		}
		w.Axis.cover(w.Created)
		w.Axis.cover(w.Created.Add(w.Took()))
		for _, s := range course.Steps {
			if w.FirstTask == "" && slices.Contains([]string{workflows.ActivityStep, workflows.ChildStep, workflows.TimerStep}, s.Kind) {
				w.FirstTask = fmt.Sprint(s.Attempts[0].EventID)
			}
			w.Axis.cover(s.Attempts[0].Begin)
			w.Axis.cover(cmp.Or(s.Last().End, s.Last().Begin))
		}
		w.Axis.compressIdleTime(course.Steps)
		w.Command = r.Command(arguments("workflow history", []string{w.ID}, "--app-id", w.App)...)
		rows, chosen := w.timeline(course.Steps, r.Get("fanout"), r.Get("only") == "failed")
		w.Steps, w.Pages = lanesOf(r, rows, chosen)
		return w, partly(err)
	})
}

// workflowData returns nil for an empty field.
func workflowData(r *request) (*string, error) {
	if r.Get("data") == "" {
		return nil, nil
	}
	data, err := workflows.ParseData(r.Get("data"))
	if err != nil {
		return nil, fmt.Errorf("correct the data: %w", err)
	}
	return &data, nil
}

func planStart(r *request) (plan, error) {
	req := workflowapi.StartRequest{Name: r.Get("name"), ID: r.Get("id")}
	if req.Name == "" {
		return plan{}, errors.New("enter a workflow name")
	}
	p := plan{Title: "Start " + req.Name, Command: r.Command(arguments("workflow run", []string{req.Name},
		"--app-id", r.Get("app"), "--instance-id", req.ID, "--input", r.Get("data"))...)}
	if req.ID != "" {
		p.Warning = "If an instance with this ID has ended, the new one replaces it and its history."
	}
	p.run = func(ctx context.Context) (outcome, error) {
		return withWorkflows(ctx, r, r.Get("app"), func(app *workflows.App) (outcome, error) {
			id, err := app.Start(ctx, req)
			return outcome{Message: "The instance " + id + " started.", Next: link("workflow", "app", app.ID, "id", id)}, err
		})
	}
	var err error
	req.Input, err = workflowData(r)
	return p, err
}

func planChange(r *request, action string) (p plan, err error) {
	id, c := r.Get("id"), workflows.Change{Action: action}
	if c.Data, err = workflowData(r); err != nil {
		return p, err
	}
	operand, flags := id, []string{"--app-id", r.Get("app")}
	command := "workflow " + action
	var done outcome
	switch action {
	case workflowapi.Raise:
		if c.Event = r.Get("event"); c.Event == "" {
			return p, errors.New("enter an event name")
		}
		p.Title, done.Message = "Raise "+c.Event, "The event was sent to "+id+"."
		operand, flags = id+"/"+c.Event, append(flags, "--input", r.Get("data"))
	case workflowapi.Suspend:
		p.Title, done.Message = "Suspend "+id, "Running activities continue. Their results, events and timers wait until you resume the instance."
	case workflowapi.Resume:
		p.Title, done.Message = "Resume "+id, "The instance was resumed."
	case workflowapi.Terminate:
		p.Title, done.Message = "Terminate "+id, "The instance was terminated."
		p.Warning = "The instance and its child workflows stop immediately. No more of their code runs, including compensation."
	case workflowapi.Purge:
		p.Title, done = "Purge "+id, outcome{Message: "The instance was purged.", Next: link("workflows", "app", r.Get("app"))}
		p.Warning = "This deletes the instance with its history and its child workflows, and cannot be undone."
	case workflowapi.Retry:
		p.Title, done.Message = "Retry "+id, "The instance goes on."
		c.GiveUp = r.Get("give-up") != ""
		if c.GiveUp {
			command += " --give-up"
			p.Title, done.Message = "Give up "+id, "The instance was given up."
			p.Warning = "The instance fails with its error, which its parent then gets."
		}
	case workflowapi.RerunFromFailure:
		command = "workflow rerun --from-failure"
		p.Title, p.Warning = "Rerun "+id+" from its failure", "A new instance repeats the failed tasks, and then goes on. Unlike a retry, this changes the idempotency keys that contain the instance ID."
	case workflowapi.Rerun:
		from, err := strconv.ParseUint(r.Get("from"), 10, 32)
		if err != nil {
			return p, fmt.Errorf("%q is not the event ID of a task", r.Get("from"))
		}
		c.EventID, flags = uint32(from), append(flags, "--event-id", r.Get("from"))
		p.Title, p.Warning = "Rerun "+id, fmt.Sprintf("A new instance repeats task %d and all later tasks, including their side effects.", from)
		if to := r.Get("to"); to != "" {
			p.Title, p.Warning = "Deliver the events of "+id, to+" gets these events, although an earlier run may have handled them."
			done.Message = "The events were sent to " + to + "."
		}
	}
	p.Command = r.Command(arguments(command, []string{operand}, flags...)...)
	p.run = func(ctx context.Context) (outcome, error) {
		return withWorkflows(ctx, r, r.Get("app"), func(app *workflows.App) (outcome, error) {
			result := app.Apply(ctx, c, id)
			if result.Skipped != "" {
				return outcome{Message: "There was nothing to do: " + result.Skipped + "."}, nil
			} else if result.NewID != "" {
				return outcome{Message: cmp.Or(done.Message, "The instance "+result.NewID+" started."), Next: link("workflow", "app", app.ID, "id", result.NewID)}, nil
			}
			return done, result.Err
		})
	}
	return p, nil
}
