package mcpserver

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/appcontrol"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// maxResponse is how much of an app's response is read, in bytes.
const maxResponse = 1 << 20

func (s *server) addChanges() {
	addChange(s, changes("invoke", "Invoke an app", "Calls a method of a running app through its sidecar, and shows the response."), invoke)
	addChange(s, changes("publish", "Publish an event", "Publishes an event to a topic, in the name of a running app."), publish)
	addChange(s, changes("replay", "Replay dead letters", "Delivers the dead letters of a subscription to its app again. Those that fail again stay dead letters."), replay)
	addChange(s, changes("cancel_delayed", "Cancel a delayed event", "Removes one event that was published for later."), cancelDelayed)
	addChange(s, changes("restart", "Restart an app", "Restarts an app, so that it runs its changed code. Also starts an app of a run file that has stopped or crashed."), restart)
	addChange(s, changes("steer_workflow", "Manage a workflow", "Starts a workflow, or suspends, resumes, terminates, retries, reruns or purges one instance, or raises an event. Also retries a group."), steer)
}

// connect returns a client of a sidecar of the app, which works until stop is called.
func (c *call) connect(ctx context.Context, app string) (client sidecarapi.Client, stop func(), err error) {
	all, err := c.Sidecars(ctx, app)
	if err != nil {
		return client, nil, err
	}
	return all.Connect(ctx)
}

type invokeInput struct {
	destination

	App    string `json:"app" jsonschema:"app ID"`
	Method string `json:"method" jsonschema:"path of the app, with an optional query, such as orders/7"`
	Verb   string `json:"verb,omitempty" jsonschema:"GET, POST (the default), PUT, PATCH or DELETE"`
	Data   string `json:"data,omitempty" jsonschema:"body, as JSON text"`
}

// asksForSecrets reports whether a method is a route of the secrets API, which an app may pass on to its sidecar.
func asksForSecrets(method string) bool {
	parts := slices.DeleteFunc(segments(method), func(part string) bool { return part == "." })
	for i := 1; i < len(parts); i++ {
		if strings.HasPrefix(parts[i-1], "v1.0") && parts[i] == "secrets" || parts[i-1] == "dapr.proto.runtime.v1.dapr" {
			return true
		}
	}
	return false
}

func invoke(ctx context.Context, c *call, in invokeInput) (response, error) {
	verb := cmp.Or(strings.ToUpper(in.Verb), http.MethodPost)
	verbs := []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	if err := cmp.Or(given("app", in.App, "method", in.Method), oneOf("verb", verb, verbs...), inPath("method", in.Method)); err != nil {
		return response{}, err
	}
	if asksForSecrets(in.Method) {
		return response{}, usage("method is a route of the secrets API, and these tools never return secrets")
	}
	client, stop, err := c.connect(ctx, in.App)
	if err != nil {
		return response{}, noEffectError{err}
	}
	defer stop()
	stream, err := client.Invoke(ctx, sidecarapi.Call{AppID: in.App, Method: in.Method, Verb: verb, Data: []byte(in.Data)})
	if err != nil {
		return response{}, err
	}
	defer stream.Close()
	body, err := io.ReadAll(io.LimitReader(stream, maxResponse+1))
	a := response{
		title: "The app responded with success.", items: []any{object{"response", payload(body)}}, long: true, whole: `"dapr invoke" prints it, but calls the app again.`,
		next: `"traces" and "logs" show what the call did.`,
	}
	if len(body) > maxResponse { // a part of JSON cannot be redacted by the names of its fields
		a.items, a.omitted = nil, "the response, which is larger than 1 MiB. "+a.whole
	}
	return a, err
}

type publishInput struct {
	destination

	App    string `json:"app" jsonschema:"ID of the app that publishes"`
	PubSub string `json:"pubsub" jsonschema:"name of the pub/sub component"`
	Topic  string `json:"topic" jsonschema:"topic"`
	Data   string `json:"data" jsonschema:"the event's data, as JSON text"`
}

func publish(ctx context.Context, c *call, in publishInput) (response, error) {
	if err := cmp.Or(given("app", in.App, "pubsub", in.PubSub, "topic", in.Topic), inPath("pubsub", in.PubSub, "topic", in.Topic)); err != nil {
		return response{}, err
	}
	if !json.Valid([]byte(in.Data)) {
		return response{}, usage("data is not JSON: put plain text in double quotes")
	}
	client, stop, err := c.connect(ctx, in.App)
	if err != nil {
		return response{}, noEffectError{err}
	}
	defer stop()
	a := response{title: "The event was published.", next: `"events" shows whether it waits or became a dead letter, and "logs" what the subscribers did.`}
	return a, client.Publish(ctx, sidecarapi.Event{Pubsub: in.PubSub, Topic: in.Topic}, []byte(in.Data))
}

type replayInput struct {
	destination

	Topic     string   `json:"topic" jsonschema:"topic of the subscription"`
	App       string   `json:"app,omitempty" jsonschema:"ID of the subscribing app, if there are several"`
	PubSub    string   `json:"pubsub,omitempty" jsonschema:"name of the pub/sub component, if there are several"`
	Positions []string `json:"positions,omitempty" jsonschema:"positions from the tool events, or only the word all for all dead letters"`
}

// selection returns the positions, or nil for all dead letters. Callers of earlier versions leave the argument out for
// all. An empty list is what a filter without matches produces.
func (in replayInput) selection() ([]string, error) {
	const all = "all"
	switch {
	case in.Positions == nil, slices.Equal(in.Positions, []string{all}):
		return nil, nil
	case len(in.Positions) == 0, slices.Contains(in.Positions, ""), slices.Contains(in.Positions, all):
		return nil, usage(`positions must be positions from the tool events, or ["all"] for all dead letters`)
	}
	return in.Positions, nil
}

func replay(ctx context.Context, c *call, in replayInput) (response, error) {
	positions, err := in.selection()
	if err := cmp.Or(given("topic", in.Topic), inPath("pubsub", in.PubSub, "topic", in.Topic), err); err != nil {
		return response{}, err
	}
	all, err := c.Sidecars(ctx, "")
	if err != nil {
		return response{}, noEffectError{err}
	}
	subscriber, err := topics.Find(ctx, all, topics.Selection{PubSub: in.PubSub, Topic: in.Topic, AppID: in.App}, true)
	if err != nil {
		return response{}, noEffectError{err}
	}
	results, err := subscriber.By(topicapi.ByPosition).Replay(ctx, positions)
	tried := len(results)
	failed := slices.DeleteFunc(results, func(r topicapi.Result) bool { return r.Error == "" })
	a := response{
		title: fmt.Sprintf("The app processed %d of %s.", tried-len(failed), quantity.Count(tried, "dead letter")), problem: err, failed: err != nil,
		whole: `The app's "logs" may have more.`, next: `"events" with of=dead-letters shows those that are left.`,
	}
	list(&a, failed[:min(len(failed), pageSize)], 0, same)
	return a, nil
}

type restartInput struct {
	destination

	App string `json:"app" jsonschema:"app ID"`
}

func restart(ctx context.Context, c *call, in restartInput) (response, error) {
	if err := given("app", in.App); err != nil {
		return response{}, err
	}
	a := response{title: "The app was restarted.", next: `"apps" shows its health, and "logs" its output.`}
	if stopped, ok := appcontrol.Absent(c.Source, in.App); ok {
		if len(stopped.WaitsFor) > 0 {
			return a, usage("the app has not started yet: it waits for %s", strings.Join(stopped.WaitsFor, ", "))
		}
		a.title = "The app was started."
		return a, appcontrol.Start(ctx, c.Source, stopped)
	}
	if c.InCluster() {
		a.title = "Kubernetes is replacing the app's pods."
	} else if _, err := c.Sidecars(ctx, in.App); err != nil {
		return a, noEffectError{err}
	}
	return a, c.Place().Restart(ctx, in.App)
}

type steerInput struct {
	destination

	App     string  `json:"app" jsonschema:"app ID"`
	Action  string  `json:"action" jsonschema:"start, raise-event, suspend, resume, terminate, rerun or purge; retry if FAILED or STALLED; give-up if STALLED; rerun-from-failure for a new ID"`
	ID      string  `json:"id,omitempty" jsonschema:"instance ID; optional for start, where it replaces an instance that has ended"`
	Group   string  `json:"errorGroup,omitempty" jsonschema:"for retry, in place of id: a group from the tool workflows, with all its instances in the app"`
	Name    string  `json:"name,omitempty" jsonschema:"the workflow to start, or the event to raise"`
	Data    string  `json:"data,omitempty" jsonschema:"JSON text: the input for start or rerun, the event's data, or the output for terminate"`
	EventID *uint32 `json:"eventId,omitempty" jsonschema:"for rerun: the task from which a new instance repeats all work; by default the first"`
}

// groupID matches the ID of a group. A search for any other text would confirm parts of the secrets in errors.
var groupID = regexp.MustCompile(`^[0-9a-f]{12}$`)

// giveUp is the action for workflowapi.Retry with GiveUp.
const giveUp = "give-up"

func (in steerInput) validate() error {
	const start = "start"
	actions := []string{
		start, workflowapi.Raise, workflowapi.Suspend, workflowapi.Resume, workflowapi.Terminate, workflowapi.Rerun, workflowapi.Purge,
		workflowapi.Retry, giveUp, workflowapi.RerunFromFailure,
	}
	if in.Group != "" && (in.Action != workflowapi.Retry || in.ID != "" || !groupID.MatchString(in.Group)) {
		return usage("errorGroup must be one from the tool workflows, and needs the action retry and no id")
	}
	required := []string{"app", in.App, "action", in.Action}
	if in.Action != start && in.Group == "" {
		required = append(required, "id", in.ID)
	}
	if in.Action == start || in.Action == workflowapi.Raise {
		required = append(required, "name", in.Name)
	}
	return cmp.Or(oneOf("action", in.Action, actions...), given(required...), inPath("id", in.ID))
}

func steer(ctx context.Context, c *call, in steerInput) (response, error) {
	if err := in.validate(); err != nil {
		return response{}, err
	}
	change := workflows.Change{Action: in.Action, FromFirstTask: in.Action == workflowapi.Rerun && in.EventID == nil, Error: in.Group}
	if in.Action == giveUp {
		change.Action, change.GiveUp = workflowapi.Retry, true
	}
	change.Event, change.EventID = in.Name, *cmp.Or(in.EventID, new(uint32))
	if in.Data != "" {
		data, err := workflows.ParseData(in.Data)
		if err != nil {
			return response{}, usage("data: %w", err)
		}
		change.Data = &data
	}
	app, err := c.workflows(ctx, in.App)
	if err != nil {
		return response{}, noEffectError{err}
	}
	defer app.Close()
	if in.Group != "" {
		return retryGroup(ctx, app, change)
	}
	var result workflows.Result
	if in.Action == "start" {
		result.NewID, result.Err = app.Start(ctx, workflowapi.StartRequest{Name: in.Name, ID: in.ID, Input: change.Data})
	} else {
		result = app.Apply(ctx, change, in.ID)
	}
	if change.Refused(result.Err) {
		return response{}, noEffectError{result.Err}
	}
	a := response{title: "Done.", about: []any{object{"id", cmp.Or(result.NewID, in.ID), "skipped", result.Skipped, "hint", result.Hint}}, long: true, next: `"workflows" with this id shows its status.`}
	switch {
	case result.Skipped != "":
		a.title = "There was nothing to do."
	case result.NewID != "":
		a.title = "A new instance was started."
	case in.Action == workflowapi.Purge:
		a.next = `"workflows" lists the instances that are left.`
	}
	return a, result.Err
}

func retryGroup(ctx context.Context, app *workflows.App, change workflows.Change) (response, error) {
	instances, err := app.Select(ctx, change, workflowapi.Query{Statuses: []string{"STALLED", "FAILED"}})
	if err != nil {
		return response{}, noEffectError{err}
	}
	var retried int
	var refused, skipped []object
	err = app.ApplyAll(ctx, change, instances, func(r workflows.Result) {
		if r.Err != nil {
			refused = append(refused, object{"id", r.ID, "error", r.Err.Error()})
		} else if r.Skipped == "" {
			retried++
		} else {
			skipped = append(skipped, object{"id", r.ID, "skipped", r.Skipped})
		}
	})
	a := response{
		title: fmt.Sprintf("Retried %d of %s.", retried, quantity.Count(len(instances), "instance")), problem: err, failed: err != nil || len(refused) > 0,
		long: true, whole: `"dapr workflow retry" prints them.`, next: `"workflows" with status=STALLED or FAILED shows those that have stopped again.`,
	}
	left := slices.Concat(refused, skipped)
	list(&a, left[:min(len(left), pageSize)], 0, same)
	return a, nil //nolint:nilerr // the response has the error, beside the instances that were retried before it
}
