package replay

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// A changed input is shown to the user as two excerpts, of the recorded and the new input, with at most maxShown
// characters each. The excerpts start sharedShown characters before the first difference, or earlier if the inputs end
// soon after that difference.
const (
	maxShown    = 60
	sharedShown = 20
)

// uuids and times match values that often change between replays, and are usually harmless in an input. times covers
// ISO 8601, and Unix times of the years 2014 to 2033 in seconds, milliseconds, microseconds or nanoseconds.
var (
	uuids = regexp.MustCompile(`(?i)[\da-f]{8}(?:-?[\da-f]{4}){3}-?[\da-f]{12}`)
	times = regexp.MustCompile(`\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d(?:\.\d+)?|\b1[4-9]\d{8}(?:\d{3}){0,3}(?:\.\d+)?\b`)
)

// call is the target app and the input of an activity or a child workflow.
type call struct {
	// app is the ID of the app that runs the activity or child workflow. It is empty for the workflow's own app.
	app, input string
}

// callOfEvent returns the target app and input that an event records for an activity or a child. ok is false for other
// events, and for a step that a rerun has restarted, because the user may have replaced that input.
func callOfEvent(e *protos.HistoryEvent) (c call, ok bool) {
	task, child := e.GetTaskScheduled(), e.GetChildWorkflowInstanceCreated()
	c = call{target(e.GetRouter(), e.GetRouter().GetSourceAppID()), cmp.Or(task.GetInput(), child.GetInput()).GetValue()}
	return c, (task != nil || child != nil) && !isRepeatedByRerun(e)
}

func callOfAction(a *protos.WorkflowAction, ownApp string) call {
	return call{target(a.GetRouter(), ownApp), cmp.Or(a.GetScheduleTask().GetInput(), a.GetCreateChildWorkflow().GetInput()).GetValue()}
}

func target(router *protos.TaskRouter, ownApp string) string {
	app := router.GetTargetAppID()
	if namespace := router.GetTargetAppNamespace(); namespace != "" {
		return app + "." + namespace
	}
	if app == ownApp {
		return ""
	}
	return app
}

// canonical returns the call with its JSON input normalized (sorted keys, no spacing, no needless escapes), so that
// formatting does not count as a change. An empty input becomes null, and other input that is not JSON stays as it is.
func (c call) canonical() call {
	c.input = secrettext.CanonicalJSON(cmp.Or(c.input, "null"), "")
	return c
}

// masked returns the call with placeholders in place of the UUIDs and times in its input.
func (c call) masked() call {
	c.input = times.ReplaceAllLiteralString(withoutUUIDs(c.input), "TIME")
	return c
}

// withoutUUIDs replaces the UUIDs in an input with a placeholder, so that inputs which differ only in UUIDs are equal.
// If the payload was offloaded to a binary store, the input is only a reference with the payload's hash. A new UUID
// changes that hash like any other edit, so the whole reference is replaced.
func withoutUUIDs(input string) string {
	if isStored(input) {
		return "STORED"
	}
	return uuids.ReplaceAllLiteralString(input, "UUID")
}

func isStored(input string) bool {
	_, stored := workflowhistory.ReferenceIn(input)
	return stored
}

// withoutTimes returns the call with a placeholder in place of each date and time in its input.
func (c call) withoutTimes() call {
	c.input = times.ReplaceAllLiteralString(c.input, "TIME")
	return c
}

// extends reports whether c has the same target as old and at most adds fields to its input, as {"a":1,"b":2} does to
// {"a":1}. Any input extends null. Both calls must be canonical.
func (c call) extends(old call) bool {
	var was, now map[string]json.RawMessage
	if c.app != old.app || json.Unmarshal([]byte(old.input), &was) != nil {
		return false
	}
	_ = json.Unmarshal([]byte(c.input), &now) // An input that is not an object has no fields.
	for name, value := range was {
		if !bytes.Equal(value, now[name]) {
			return false
		}
	}
	return true
}

// difference describes for the user how a step's input or target app differs between the history (was) and the replay
// (now), such as `{"amount":5} → {"amount":7}`.
func difference(was, now call) string {
	var parts []string
	if was.app != now.app {
		parts = append(parts, fmt.Sprintf("the target %.*s → %.*s", maxShown, cmp.Or(was.app, "(this app)"), maxShown, cmp.Or(now.app, "(this app)")))
	}
	if was.input != now.input {
		a, b := []rune(was.input), []rune(now.input)
		shared := 0
		for shared < min(len(a), len(b)) && a[shared] == b[shared] {
			shared++
		}
		from := min(max(0, shared-sharedShown), max(0, len(a)-maxShown, len(b)-maxShown))
		parts = append(parts, excerpt(a, from)+" → "+excerpt(b, from))
	}
	return strings.Join(parts, ", and ")
}

func excerpt(text []rune, from int) string {
	to := min(len(text), from+maxShown)
	part := string(text[from:to])
	if from > 0 {
		part = "…" + part
	}
	if to < len(text) {
		part += "…"
	}
	return part
}
