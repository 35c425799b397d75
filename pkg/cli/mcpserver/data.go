package mcpserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/cli/client/actors"
	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/states"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/appcontrol"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// keptResponse is how much of an app's response a sidecar keeps in a dead letter, in bytes. It does not mark the cut.
const keptResponse = 500

func (s *server) addData() {
	add(s, reads("events", "Topics and dead letters",
		"Lists subscriptions with their backlogs and dead letters. With topic, shows events without consuming them; a dead letter has the app's response. of=delayed shows those published for later."), withSource(readEvents))
	add(s, reads("state", "State", "Lists the keys and values that an app has saved, or shows one value."), withSource(readState))
	add(s, reads("actors", "Actors", "Lists actor types and active actors, or shows the state of one actor without activating it."), withSource(readActors))
	add(s, reads("jobs", "Jobs and reminders", "Lists scheduled jobs, actor reminders and workflow timers, with their next run and failed attempts."), withSource(readJobs))
}

type eventsInput struct {
	Topic    string `json:"topic,omitempty" jsonschema:"topic whose events to show"`
	App      string `json:"app,omitempty" jsonschema:"ID of the subscribing app or, with of=delayed, of the publisher"`
	PubSub   string `json:"pubsub,omitempty" jsonschema:"name of the pub/sub component"`
	Of       string `json:"of,omitempty" jsonschema:"delayed or, with topic, dead-letters, waiting (the default) or stored"`
	Position string `json:"position,omitempty" jsonschema:"with topic: show only the event at this position, with more of its data"`
	Key      string `json:"key,omitempty" jsonschema:"with topic: show only the delayed event with this key"`
	paged
}

func readEvents(ctx context.Context, c *call, in eventsInput) (response, error) {
	if err := cmp.Or(oneOf("of", in.Of, topicapi.DeadLetters, topicapi.Waiting, topicapi.Stored, attention.OfDelayed), inPath("pubsub", in.PubSub, "topic", in.Topic)); err != nil {
		return response{}, err
	}
	if in.Of == attention.OfDelayed || in.Key != "" {
		return readDelayed(ctx, c, in)
	}
	all, err := c.Sidecars(ctx, "")
	if err != nil {
		return response{}, err
	}
	q := topics.Query{Selection: topics.Selection{PubSub: in.PubSub, Topic: in.Topic, AppID: in.App}, Of: in.Of}
	if in.Topic == "" {
		subscribers, err := topics.List(ctx, all, q.Selection)
		if len(subscribers) == 0 && err != nil {
			return response{}, err
		}
		a := response{
			title: quantity.Count(len(subscribers), "subscription") + ".", problem: err, whole: `"dapr topics" prints them.`,
			next: "Give topic, app and of=dead-letters or of=waiting to see events. of=delayed counts those that were published for later.",
		}
		if slices.ContainsFunc(subscribers, func(s topics.Subscriber) bool { return s.Instances == 0 }) {
			a.next += " The dead letters of a subscription with 0 instances are unknown."
		}
		list(&a, subscribers, in.Skip, same)
		if len(subscribers) == 0 {
			a.about, a.next = c.whyEmpty(ctx, in.App, instances.DefaultPubSub), `An app subscribes in its response to /dapr/subscribe, or with a Subscription, which "lint" checks.`
		}
		return a, nil
	}
	var events []topicapi.Event
	for more := true; more; {
		q.Limit = min(wanted(in.Skip)-len(events), topicapi.MaxLimit)
		if in.Position != "" {
			q.Limit = topicapi.MaxLimit / 10
		}
		page, err := topics.Peek(ctx, all, q)
		if err != nil {
			return response{}, err
		}
		events = append(events, slices.DeleteFunc(page.Events, func(e topicapi.Event) bool { return in.Position != "" && e.Position != in.Position })...)
		q.Of, q.After = page.Of, page.Next
		more = page.Next != "" && len(events) < wanted(in.Skip) && (in.Position == "" || len(events) == 0)
	}
	a := response{title: "Events, oldest first. None was consumed.", about: []any{object{"of", q.Of}}, whole: "Give position.", next: `Pass an event's trace to "traces" as id, or read the subscriber's "logs".`}
	if len(events) == 0 {
		a.title, a.next = "No such events.", "Give another value for of, or leave out topic to see the counts."
	} else if q.Of == topicapi.Stored && in.Of == "" {
		a.next = "No running app subscribes to this topic. Leave out topic to compare its name with the subscriptions."
	} else if q.Of == topicapi.DeadLetters {
		a.next = `"reason" and "response" say how the app failed, and its "logs" may say why. After a fix, ` + c.change("replay", "dapr topics replay") + " delivers them again."
	}
	if in.Position != "" {
		a.long, a.whole = true, `"dapr topics peek -o json" prints it.`
	}
	list(&a, events, in.Skip, describeEvent)
	return a, nil
}

func describeEvent(e topicapi.Event) any {
	origin := *cmp.Or(e.Origin, &topicapi.Origin{})
	if len(origin.Answer) > keptResponse-utf8.UTFMax {
		origin.Answer += "…" // the redactor then drops what may be the start of a secret
	}
	if e.Failure != nil {
		origin.Reason, origin.Attempts = e.Failure.Reason, e.Failure.Attempts
	}
	return object{
		"position", e.Position, "id", e.ID, "time", e.Time, "source", e.Source, "trace", e.TraceID,
		"failedApp", origin.AppID, "reason", origin.Reason, "response", origin.Answer, "attempts", origin.Attempts,
		"dropped", e.DropSummary(), "data", payload(slices.Concat(e.Data, e.Binary)),
	}
}

// change names the tool for a change or, if the server only reads, the command that the user can run.
func (c *call) change(tool, command string) string {
	if c.AllowChanges {
		return fmt.Sprintf("%q", tool)
	}
	return fmt.Sprintf("the command %q", command)
}

type stateInput struct {
	App    string `json:"app" jsonschema:"app ID"`
	Store  string `json:"store,omitempty" jsonschema:"state store; by default the only one, or statestore"`
	Prefix string `json:"prefix,omitempty" jsonschema:"only keys that begin with this"`
	Key    string `json:"key,omitempty" jsonschema:"show only this key, with more of its value"`
	paged
}

func readState(ctx context.Context, c *call, in stateInput) (response, error) {
	if err := cmp.Or(given("app", in.App), inPath("store", in.Store, "key", in.Key)); err != nil {
		return response{}, err
	}
	all, err := c.Sidecars(ctx, in.App)
	if err != nil {
		return response{}, err
	}
	app, err := states.Open(ctx, all)
	if err != nil {
		return response{}, err
	}
	defer app.Close()
	store, err := app.Store(ctx, in.Store)
	if err != nil {
		return response{}, err
	}
	describe := func(key string, v states.Value) object {
		return object{"key", key, "value", payload(v.Data), "etag", v.ETag, "expires", v.Expires}
	}
	a := response{title: "Keys and values.", about: []any{object{"store", store.Name}}, whole: "Give key.", next: `Give key for one value, or prefix to narrow the list. "actors" has the state of actors.`}
	if in.Key != "" {
		v, err := store.Get(ctx, in.Key)
		a.title, a.items, a.long, a.whole = "One value.", []any{describe(in.Key, v)}, true, `"dapr state get" prints it.`
		a.next = `"traces" shows the calls that write state.`
		return a, err
	}
	page, err := store.List(ctx, states.Query{Prefix: in.Prefix, Limit: wanted(in.Skip)})
	// Else prefix could spell out a secret in a key.
	keys := slices.DeleteFunc(page.Keys, func(key string) bool { return !strings.HasPrefix(c.redactor.Text(key), in.Prefix) })
	list(&a, keys, in.Skip, func(key string) any {
		v, err := store.Get(ctx, key)
		if err != nil {
			return object{"key", key, "error", err.Error()}
		}
		return describe(key, v)
	})
	if len(a.items) == 0 {
		a.title = "No keys match."
	}
	return a, err
}

type actorsInput struct {
	Type string `json:"type,omitempty" jsonschema:"actor type, for its active actors"`
	ID   string `json:"id,omitempty" jsonschema:"with type: actor ID, for its state"`
	Key  string `json:"key,omitempty" jsonschema:"with id: show only this key, with more of its value"`
	App  string `json:"app,omitempty" jsonschema:"ask only this app"`
	paged
}

func readActors(ctx context.Context, c *call, in actorsInput) (response, error) {
	if err := inPath("type", in.Type, "id", in.ID, "key", in.Key); err != nil {
		return response{}, err
	}
	if in.ID != "" && in.Type == "" || in.Key != "" && in.ID == "" {
		return response{}, usage("id needs type, and key needs id")
	}
	if actors.IsInternal(in.Type) { // its state has the inputs of workflows in a form that cannot be redacted
		return response{}, usage(`this type belongs to the workflow engine: use the tool "workflows"`)
	}
	all, err := c.Sidecars(ctx, in.App)
	if err != nil {
		return response{}, err
	}
	if in.ID != "" {
		return actorState(ctx, all, in)
	}
	found, err := actors.List(ctx, all, in.Type, wanted(in.Skip))
	if len(found.Hosted) == 0 && err != nil {
		return response{}, err
	}
	a := response{title: quantity.Count(found.Total, "active actor") + ".", problem: err, whole: `"dapr actor list" prints them.`, next: "Give id for the state of an actor, active or not."}
	if in.Type != "" {
		list(&a, found.Actors, in.Skip, same)
		return a, nil
	}
	a.title, a.next = "The actor types, once for each host.", "Give type for its active actors."
	list(&a, slices.DeleteFunc(found.Hosted, func(h actors.Hosted) bool { return actors.IsInternal(h.Type) }), in.Skip, func(h actors.Hosted) any {
		return object{"type", h.Type, "app", h.AppID, "host", h.Name, "active", new(h.Active)}
	})
	if len(a.items) == 0 {
		a.about = c.whyEmpty(ctx, in.App, instances.DefaultActorState)
		a.title, a.next = "No app hosts actors.", `An app declares its types in its response to /dapr/config, and needs a state store with actorStateStore. "apps" lists its components.`
	}
	return a, nil
}

func actorState(ctx context.Context, all sidecars.Set, in actorsInput) (response, error) {
	a := response{whole: "Give key.", next: `"jobs" with filter=actor/TYPE/ID has its reminders.`}
	var keys []string
	if in.Key != "" {
		keys, a.long, a.whole = []string{in.Key}, true, `"dapr actor state" prints it.`
	}
	values, err := actors.State(ctx, all, in.Type, in.ID, keys)
	a.title = "The actor has " + quantity.Count(len(values), "saved value") + "."
	list(&a, values, in.Skip, func(v sidecarapi.ActorValue) any {
		return object{"key", v.Key, "value", payload(slices.Concat(v.Value, v.Binary)), "expires", v.Expires}
	})
	return a, err
}

type jobsInput struct {
	Filter string `json:"filter,omitempty" jsonschema:"all (the default), app, app/APP, actor, actor/TYPE, actor/TYPE/ID, event/APP, workflow or workflow/APP"`
	paged
}

func readJobs(ctx context.Context, c *call, in jobsInput) (response, error) {
	prefixes, err := schedules.Prefixes(c.Namespace, cmp.Or(in.Filter, schedules.All))
	if err != nil {
		return response{}, usageError{err}
	}
	slices.Reverse(prefixes) // the few jobs of apps come before the many reminders
	var notes []string
	scheduler, stop, err := appcontrol.Scheduler(ctx, c.Source, func(note string) { notes = append(notes, note) })
	if err != nil {
		return response{}, err
	}
	defer stop()
	jobs, _, err := scheduler.Page(ctx, prefixes, "", wanted(in.Skip))
	a := response{title: "Jobs, reminders and timers.", whole: `"dapr scheduler list" prints them.`, next: `For one with failedAttempts, read the "logs" of its app.`}
	if len(notes) > 0 {
		a.problem = errors.New(strings.Join(notes, ". "))
	}
	list(&a, jobs, in.Skip, func(j schedules.Job) any {
		return object{"job", j.Name, "schedule", j.Schedule, "next", j.Next, "last", j.LastTrigger, "runs", j.Count, "repeats", j.Repeats, "failedAttempts", j.Attempts, "startWorkflow", j.StartWorkflow}
	})
	if len(a.items) == 0 {
		a.title, a.next = "Nothing that matches is scheduled.", `Leave out filter, or ask "manual" how to schedule jobs.`
	}
	return a, err
}
