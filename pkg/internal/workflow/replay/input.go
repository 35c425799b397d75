package replay

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/encoding/canonicaljson"
	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// A difference shows at most maxShown characters of each input, of which sharedShown precede the first that differs.
const (
	maxShown    = 60
	sharedShown = 20
)

// The values that code takes from a random source or a clock, and that mostly do no harm in an input. The times are
// those of ISO 8601, and Unix times of the years 2014 to 2033 in seconds, milliseconds, microseconds or nanoseconds.
var (
	uuids = regexp.MustCompile(`(?i)[\da-f]{8}(?:-?[\da-f]{4}){3}-?[\da-f]{12}`)
	times = regexp.MustCompile(`\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d(?:\.\d+)?|\b1[4-9]\d{8}(?:\d{3}){0,3}(?:\.\d+)?\b`)
)

// call is what an activity or a child workflow gets.
type call struct {
	// app is the target, or empty for the workflow's own app.
	app, input string
}

// callOfEvent returns the call that an event records. A rerun may have replaced the input, so its steps have none.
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

// canonical returns a call whose JSON has sorted keys, no spacing and no needless escapes. Other text stays as it is.
func (c call) canonical() call {
	c.input = canonicaljson.Format(cmp.Or(c.input, "null"), "")
	return c
}

// masked returns a call without its UUIDs and times.
func (c call) masked() call {
	c.input = times.ReplaceAllLiteralString(withoutUUIDs(c.input), "TIME")
	return c
}

// withoutUUIDs returns an input without its UUIDs. Nothing remains of an input in a binary store, because a UUID or a time
// in the payload changes the hash and the size in its reference.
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

// withoutTimes returns a call without its times.
func (c call) withoutTimes() call {
	c.input = times.ReplaceAllLiteralString(c.input, "TIME")
	return c
}

// extends reports whether a canonical call has the target and all fields of another, which is an object or has no input.
func (c call) extends(old call) bool {
	var was, now map[string]json.RawMessage
	if c.app != old.app || json.Unmarshal([]byte(old.input), &was) != nil {
		return false
	}
	_ = json.Unmarshal([]byte(c.input), &now) // any other value has no fields
	for name, value := range was {
		if !bytes.Equal(value, now[name]) {
			return false
		}
	}
	return true
}

// difference returns a short text such as `{"amount":5} → {"amount":7}`.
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
