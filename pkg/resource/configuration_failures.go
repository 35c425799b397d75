package resource

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// ActivityRetry says how the sidecar repeats an activity that fails or times out.
type ActivityRetry struct {
	// Name is the name of the activity. Default: all activities without an entry of their own.
	Name string `json:"name,omitempty"`
	// MaxAttempts includes the first attempt, so 1 turns retries off. -1 means no limit. Default: 10.
	MaxAttempts *int `json:"maxAttempts,omitempty"`
	// Interval is the pause after the first attempt. It doubles after each further one. Default: 1s.
	Interval Duration `json:"interval,omitempty"`
	// MaxInterval limits the pause. Default: 5m, or interval if that is longer.
	MaxInterval Duration `json:"maxInterval,omitempty"`
	// Except lists the errors that are not retried, by their type or by whole words of their message.
	Except []string `json:"except,omitempty"`
}

// FailureRule says what an uncaught error does to the instances of a workflow.
type FailureRule struct {
	// Name is the name of the workflow. Default: all workflows without an entry of their own.
	Name string `json:"name,omitempty"`
	// Action is "fail", as in Dapr, or "stall", which keeps the instance until it is retried or its code is fixed.
	Action string `json:"action"`
	// Except lists the errors that fail the instance despite "stall", by their type or by whole words of their message.
	Except []string `json:"except,omitempty"`
}

// validateFailures refuses mistakes instead of ignoring their entry, because the entry without a name would then apply,
// and might repeat an activity that must run once.
func (w *Workflow) validateFailures(d *decoder) {
	const repeated = "an earlier entry has the same name, or has none either: merge the two"
	for i, r := range w.ActivityRetries {
		item := retryEntry(i)
		if slices.ContainsFunc(w.ActivityRetries[:i], func(other ActivityRetry) bool { return other.Name == r.Name }) {
			d.problem(item+".name", repeated)
		}
		if r.Name == "" && d.header.Has(item+".name") {
			d.warn(item+".name", "is empty: name an activity, or remove the field to retry all activities")
		}
		if strings.ContainsAny(r.Name, ",;") || r.Name != strings.TrimSpace(r.Name) {
			d.warn(item+".name", "%.200q is not one name: give each activity an entry, without spaces around its name", r.Name)
		}
		if n := r.MaxAttempts; n != nil && *n < 1 && *n != -1 {
			d.problem(item+".maxAttempts", "%d allows no attempt: use 1 for no retries, a larger number, or -1 for no limit", *n)
		}
		if r.Interval < 0 {
			d.problem(item+".interval", "%s is negative: use a duration such as 1s", time.Duration(r.Interval))
		}
		if r.MaxInterval != 0 && r.MaxInterval < max(r.Interval, 0) {
			d.problem(item+".maxInterval", "%s is shorter than the interval: use a longer duration, such as 5m", time.Duration(r.MaxInterval))
		}
		requireEach(d, item+".except", r.Except)
	}
	for i, r := range w.OnFailure {
		item := fmt.Sprintf("spec.workflow.onFailure[%d]", i)
		if slices.ContainsFunc(w.OnFailure[:i], func(other FailureRule) bool { return other.Name == r.Name }) {
			d.problem(item+".name", repeated)
		}
		d.require(item+".action", r.Action != "")
		d.oneOf(item+".action", r.Action, "fail", "stall")
		requireEach(d, item+".except", r.Except)
	}
}

const retryEntries = "spec.workflow.activityRetries["

func retryEntry(i int) string { return fmt.Sprintf("%s%d]", retryEntries, i) }

// withholdRetries turns off each entry of activityRetries that has a warning, because the ignored part may have been meant
// to forbid retries. If it is unclear which activities the entry is for, the entry without a name is turned off too. Such
// mistakes fail "dapr lint", but not the sidecar, because earlier releases have started with them.
func (w *Workflow) withholdRetries(warnings []*Error) {
	general := slices.IndexFunc(w.ActivityRetries, func(r ActivityRetry) bool { return r.Name == "" })
	for i := range w.ActivityRetries {
		item := retryEntry(i)
		for _, e := range warnings {
			if !strings.HasPrefix(e.Field, item) {
				continue
			}
			e.Meant = cmp.Or(e.Meant, e.Field)
			effect := "the entry retries nothing"
			w.ActivityRetries[i].MaxAttempts = new(1)
			if e.Meant == item+".name" && general >= 0 && general != i {
				effect += ", nor does the entry without a name"
				w.ActivityRetries[general].MaxAttempts = new(1)
			}
			if !strings.Contains(e.Message, effect) { // merge applies the warnings of a document a second time.
				e.Message += " (until this is fixed, " + effect + ")"
			}
		}
	}
}

// requireEach reports the empty items of a list.
func requireEach(d *decoder, field string, items []string) {
	for i, item := range items {
		d.require(fmt.Sprintf("%s[%d]", field, i), item != "")
	}
}
