package dashboard

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/appcontrol"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func (s *Server) addJobs() {
	s.view(view{path: "jobs", template: "jobs", title: "Jobs and reminders", under: "actors", parts: []part{
		{name: "jobs-list", every: listEvery, load: loadJobs},
	}})
	s.action("job-delete", planDeleteJob)
}

type jobList struct {
	Jobs          []job
	Next, Command string
	// Notes say what the list leaves out.
	Notes []string
}

type job struct {
	schedules.Job
	// Owner is the app, actor or workflow instance, and Short the name within it.
	Icon, Owner, Link, Short string
	// Delayed is set for a delayed event.
	Delayed bool
	// App has the workflow that the job starts.
	App string
	// Purpose says why the workflow engine needs the reminder. It is "" for the jobs of users, who may delete only those.
	Purpose string
}

// purposeOf describes a reminder of the workflow engine, and returns "" for any other job.
func purposeOf(key schedulerapi.Key) string {
	switch _, kind, reserved := reservedactor.Split(key.Namespace, key.ActorType); {
	case !reserved, kind == reservedactor.Delayed:
		return ""
	case strings.HasPrefix(key.Name, reservedactor.RecoveryPrefix):
		return "Recovers work if a sidecar is lost"
	case kind == reservedactor.Sweeper, kind == reservedactor.Retentioner:
		return "Purges instances after their retention"
	case strings.HasPrefix(key.Name, reservedactor.AttemptPrefix):
		return "Starts an activity's next attempt"
	case strings.HasPrefix(key.Name, reservedactor.TimerPrefix):
		return "Fires a workflow's timer"
	}
	return "Continues a workflow"
}

func newJob(j schedules.Job) job {
	key, _ := schedules.ParseName(j.Namespace, j.Name) // else the row has only the name
	row := job{Job: j, Short: cmp.Or(key.Name, j.Name), App: key.AppID, Purpose: purposeOf(key)}
	app, _, _ := reservedactor.Split(key.Namespace, key.ActorType)
	switch parts := strings.SplitN(j.Name, "/", 3); parts[0] {
	case schedules.App:
		row.Icon, row.Owner, row.Link = "app", key.AppID, link("app", "id", key.AppID)
	case schedules.Event:
		pubsub, topic := delayedevent.TopicOf(key.ActorID)
		row.Icon, row.Owner, row.Link = "events", app+" / "+topic, link("events", "pubsub", pubsub, "topic", topic, "of", attention.OfDelayed)
		row.Delayed = true
	case schedules.Actor:
		row.Icon, row.Owner, row.Link = "actors", key.ActorType+" / "+key.ActorID, link("actor", "type", key.ActorType, "id", key.ActorID)
		if row.Purpose != "" {
			row.Icon, row.Owner, row.Link = "workflows", "Workflows of "+app, link("workflows", "app", app)
		}
	default:
		id, _, _ := strings.Cut(key.ActorID, "::") // an activity adds its number to the instance
		row.Icon, row.Owner, row.Link = "workflows", parts[1]+" / "+id, link("workflow", "app", parts[1], "id", id)
	}
	return row
}

func loadJobs(ctx context.Context, r *request) (any, error) {
	prefixes, err := schedules.Prefixes(r.Source.Namespace, cmp.Or(r.Get("filter"), schedules.All))
	if err != nil {
		return nil, &notice{Icon: "search", Title: "Invalid filter", Text: err.Error()}
	}
	slices.Reverse(prefixes) // the few jobs of apps come before the many reminders
	l, err := r.jobs(ctx, prefixes, r.Get("page"))
	if err == nil && len(l.Jobs) == 0 {
		if r.Get("page") != "" {
			return nil, r.PastTheEnd()
		}
		if r.Get("filter") != "" {
			return nil, &notice{Icon: "search", Title: "No matching jobs or reminders", Text: strings.Join(l.Notes, ". "), Link: "jobs", Label: "Show all"}
		}
		if len(l.Notes) > 0 {
			return nil, &notice{Icon: "clock", Title: "No jobs or reminders found", Text: strings.Join(l.Notes, ". ")}
		}
		return nil, &notice{
			Icon: "clock", Title: "Nothing is scheduled",
			Text: "An app schedules a job with POST /v1.0-alpha1/jobs/NAME. Actor reminders and workflow timers appear here, too.",
		}
	}
	kind, _, _ := strings.Cut(r.Get("filter"), "/")
	l.Command = r.Command(arguments("scheduler list", nil, "--filter", kind)...)
	return l, err
}

// loadReminders has no pages, because those of the actor's view belong to its state.
func loadReminders(ctx context.Context, r *request) (any, error) {
	l, err := r.jobs(ctx, []string{schedulerapi.Prefix(schedulerapi.Reminder, r.Source.Namespace, r.Get("type"), r.Get("id"))}, "")
	if err == nil && len(l.Jobs) == 0 {
		if len(l.Notes) > 0 {
			return nil, &notice{Icon: "clock", Title: "No reminders found", Text: strings.Join(l.Notes, ". ")}
		}
		return nil, &notice{Icon: "clock", Title: "This actor has no reminders", Text: "Reminders that it registers appear here, with their next run."}
	}
	l.Next, l.Command = "", r.actorCommand("reminders", nil)
	return l, err
}

func (r *request) jobs(ctx context.Context, prefixes []string, token string) (l jobList, err error) {
	s, stop, err := appcontrol.Scheduler(ctx, r.Source, func(text string) { l.Notes = append(l.Notes, text) })
	if err != nil {
		return l, err
	}
	defer stop()
	found, next, err := s.Page(ctx, prefixes, token, pageSize)
	for _, j := range found {
		l.Jobs = append(l.Jobs, newJob(j))
	}
	l.Next = next
	return l, err
}

func planDeleteJob(r *request) (plan, error) {
	name := r.Get("name")
	key, err := schedules.ParseName(r.Source.Namespace, name)
	p := plan{Title: "Delete " + key.Name, Warning: "It will not fire again.", Command: r.Command("scheduler", "delete", name)}
	if purposeOf(key) != "" {
		return p, errors.New("the workflow engine needs this reminder, and deletes it by itself: to end an instance, terminate it")
	}
	if strings.HasPrefix(name, schedules.Event+"/") {
		p.Warning = "The delayed event will never be published."
	}
	p.run = func(ctx context.Context) (outcome, error) {
		s, stop, err := appcontrol.Scheduler(ctx, r.Source, func(string) {})
		if err != nil {
			return outcome{}, err
		}
		defer stop()
		existed, err := s.Delete(ctx, key)
		if !existed {
			return outcome{Message: "It was already deleted."}, err
		}
		return outcome{Message: name + " was deleted."}, nil
	}
	return p, err
}
