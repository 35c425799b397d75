package resource

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const maxRunningPlace = "write maxRunning in an item of spec.workflow.workflowConcurrencyLimits, or in that item's perKey"

// validateMaxRunning reports the uses of maxRunning that would have no effect. Unlike mistakes in the other limits, these are
// errors, because instances that must take turns would run together. The lists must still have their invalid items.
func (w *Workflow) validateMaxRunning(d *decoder) {
	written := func(field string) bool { _, ok := d.header.lines[field]; return ok }
	for i := range w.ActivityConcurrencyLimits {
		for _, name := range []string{"maxRunning", "perKey.maxRunning"} {
			if field := fmt.Sprintf("spec.workflow.activityConcurrencyLimits[%d].%s", i, name); written(field) {
				d.problem(field, "only workflows have this limit: use maxConcurrent for an activity, or move the item to workflowConcurrencyLimits")
			}
		}
	}
	for i, l := range w.WorkflowConcurrencyLimits {
		item := fmt.Sprintf("spec.workflow.workflowConcurrencyLimits[%d].", i)
		check := func(field string, value int) {
			switch {
			case !written(field):
			case value < 1:
				d.problem(field, "must be 1 or more; remove the field for no limit")
			case l.Name == "":
				d.problem(field, "the item has no name: add that of the workflow")
			case l.MaxConcurrent < 0:
				d.problem(field, "the item has a negative maxConcurrent: correct or remove that field")
			case slices.ContainsFunc(w.WorkflowConcurrencyLimits[:i], func(other ConcurrencyLimit) bool { return other.Name == l.Name }):
				d.problem(field, "%.200q has an earlier item: put all its limits into that one", l.Name)
			}
		}
		check(item+"maxRunning", l.MaxRunning)
		check(item+"perKey.maxRunning", l.PerKey.MaxRunning)
		hasKey := slices.ContainsFunc(w.Keys, func(k WorkflowKey) bool { return k.Name == l.Name && k.Key != "" })
		if l.PerKey.MaxRunning > 0 && !hasKey {
			d.problem(item+"perKey.maxRunning", `the workflow has no key: add an item such as {name: %.200q, key: input.tenant} to spec.workflow.keys `+
				`of this Configuration, with key: "null" if each start brings its key as a tag`, l.Name)
		}
	}
}

// isMaxRunning accepts a field whose name begins with maxRunning, wherever it is.
func isMaxRunning(field string, _ *yaml.Node) bool {
	return strings.Contains(strings.ToLower("."+field), ".maxrunning")
}
