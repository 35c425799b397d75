package resource

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// validateWorkflow reports mistakes in the values for workflows, and removes those that have no effect.
func (c *Configuration) validateWorkflow(d *decoder) {
	ignore := func(field, format string, args ...any) {
		d.problem(field, format, args...)
		d.harmless(field)
	}
	w := &c.Spec.Workflow
	w.validateMaxRunning(d)
	d.oneOf("spec.workflow.onCodeMismatch", w.OnCodeMismatch, "fail", "stall")
	d.oneOf("spec.workflow.activityDispatchMode", w.ActivityDispatchMode, "pull", "hashed")
	for i := range w.ActivityConcurrencyLimits {
		l, item := &w.ActivityConcurrencyLimits[i], fmt.Sprintf("spec.workflow.activityConcurrencyLimits[%d].", i)
		d.oneOf(item+"dispatchMode", l.DispatchMode, "pull", "hashed")
		if l.PerKey.MaxConcurrent < 0 {
			ignore(item+"perKey.maxConcurrent", "%d limits nothing: use 1 or more, or remove the field", l.PerKey.MaxConcurrent)
			l.PerKey.MaxConcurrent = 0
		}
		if (l.Rate != Rate{} || l.PerKey != KeyLimit{}) && strings.EqualFold(l.DispatchMode, "hashed") {
			ignore(item+"dispatchMode", "an activity with a rate or with limits for each key is always dispatched with pull: remove the field")
		}
	}
	for i, l := range w.WorkflowConcurrencyLimits {
		onlyActivities := func(field, what string, isSet bool) {
			if isSet {
				ignore(fmt.Sprintf("spec.workflow.workflowConcurrencyLimits[%d].%s", i, field), "only activities have %s: remove the field", what)
			}
		}
		onlyActivities("dispatchMode", "a dispatch mode", l.DispatchMode != "")
		onlyActivities("rate", "a rate", l.Rate != Rate{})
		onlyActivities("perKey", "maxConcurrent and rate for each key, and workflows have maxRunning", l.PerKey != KeyLimit{MaxRunning: l.PerKey.MaxRunning})
		w.WorkflowConcurrencyLimits[i] = ConcurrencyLimit{Name: l.Name, MaxConcurrent: l.MaxConcurrent, MaxRunning: l.MaxRunning, PerKey: KeyLimit{MaxRunning: l.PerKey.MaxRunning}}
	}
	for _, limit := range []struct {
		name  string
		value *int
	}{
		{"maxConcurrentWorkflowInvocations", &w.MaxConcurrentWorkflowInvocations}, {"maxConcurrentActivityInvocations", &w.MaxConcurrentActivityInvocations},
		{"globalMaxConcurrentWorkflowInvocations", &w.GlobalMaxConcurrentWorkflowInvocations}, {"globalMaxConcurrentActivityInvocations", &w.GlobalMaxConcurrentActivityInvocations},
	} {
		if *limit.value < 0 {
			ignore("spec.workflow."+limit.name, "%d limits nothing: use 1 or more, or remove the field", *limit.value)
			*limit.value = 0
		}
	}
	effective := func(name string, limits []ConcurrencyLimit) (kept []ConcurrencyLimit) {
		for i, l := range limits {
			switch item := fmt.Sprintf("spec.workflow.%s[%d]", name, i); {
			case l.Name == "":
				ignore(item+".name", "missing, so the item limits nothing")
			case name == "activityConcurrencyLimits" && l == ConcurrencyLimit{Name: l.Name}:
				ignore(item+".maxConcurrent", "the item has no valid maxConcurrent, rate or perKey, so it limits nothing: add one, or remove the item")
			case l == ConcurrencyLimit{Name: l.Name}:
				ignore(item+".maxConcurrent", "the item has no valid maxConcurrent or maxRunning, so it limits nothing: use 1 or more, or remove the item")
			case l.MaxConcurrent < 0:
				ignore(item+".maxConcurrent", "%d limits nothing: use 1 or more, or remove the item", l.MaxConcurrent)
			case slices.ContainsFunc(kept, func(k ConcurrencyLimit) bool { return k.Name == l.Name }):
				ignore(item+".name", "%q has a limit already, and that one applies: remove one of them", l.Name)
			default:
				kept = append(kept, l)
			}
		}
		return kept
	}
	w.WorkflowConcurrencyLimits = effective("workflowConcurrencyLimits", w.WorkflowConcurrencyLimits)
	w.ActivityConcurrencyLimits = effective("activityConcurrencyLimits", w.ActivityConcurrencyLimits)
	w.validateTimeouts(ignore)
	w.validateKeys(ignore)
	w.validateFailures(d)
	requireEach(d, "spec.workflow.readsAllEvents", w.ReadsAllEvents)
	w.LifecycleEvents.validate(d)
	p := &w.StateRetentionPolicy
	for i, keep := range []**Duration{&p.AnyTerminal, &p.Completed, &p.Failed, &p.Terminated} {
		if *keep != nil && **keep < 0 {
			name := [...]string{"anyTerminal", "completed", "failed", "terminated"}[i]
			ignore("spec.workflow.stateRetentionPolicy."+name, "%s is negative, and ignored: use 0s to purge at once", time.Duration(**keep))
			*keep = nil
		}
	}
	if m := c.Metrics().Workflow; m != nil && m.unit() <= 0 {
		ignore("spec.metrics.workflow.latencyDistributionUnits", "%q is no unit, so the buckets are ignored: use one such as ms, s or 100ms", m.LatencyDistributionUnits)
	}
}

func (w *Workflow) validateTimeouts(ignore func(field, format string, args ...any)) {
	const negative = "%s is negative, and ignored: use a duration such as 30s, or 0s for no limit"
	if w.ActivityTimeout < 0 {
		ignore("spec.workflow.activityTimeout", negative, time.Duration(w.ActivityTimeout))
		w.ActivityTimeout = 0
	}
	var kept []ActivityTimeout
	for i, t := range w.ActivityTimeouts {
		switch item := fmt.Sprintf("spec.workflow.activityTimeouts[%d]", i); {
		case t.Name == "":
			ignore(item+".name", "missing, so the item limits nothing")
		case t.Timeout == nil:
			ignore(item+".timeout", "missing, so the item is ignored: use a duration such as 30s, or 0s for no limit")
		case *t.Timeout < 0:
			ignore(item+".timeout", negative, time.Duration(*t.Timeout))
		case slices.ContainsFunc(kept, func(k ActivityTimeout) bool { return k.Name == t.Name }):
			ignore(item+".name", "%q has a timeout already, and that one applies: remove one of them", t.Name)
		default:
			kept = append(kept, t)
		}
	}
	w.ActivityTimeouts = kept
}

func (e *LifecycleEvents) validate(d *decoder) {
	if e.PubsubName == "" && e.Topic == "" && len(e.Types)+len(e.Workflows) == 0 && !e.IncludePayloads {
		return
	}
	const section = "spec.workflow.lifecycleEvents"
	d.require(section+".pubsubname", e.PubsubName != "")
	d.require(section+".topic", e.Topic != "")
	for i, name := range e.Types {
		item := fmt.Sprintf("%s.types[%d]", section, i)
		d.require(item, name != "")
		d.oneOf(item, name, workflowapi.LifecycleTypes()...)
	}
	requireEach(d, section+".workflows", e.Workflows)
}

// unit is not positive if the unit has a mistake.
func (m *MetricWorkflow) unit() time.Duration {
	text := cmp.Or(m.LatencyDistributionUnits, "ms")
	unit, err := time.ParseDuration(text)
	if err != nil {
		unit, _ = time.ParseDuration("1" + text) // 0 after an error
	}
	return unit
}

// WorkflowBuckets returns the buckets for the latencies of workflows, in milliseconds and in ascending order. It
// returns nil if the Configuration names none.
func (m MetricSpec) WorkflowBuckets() []float64 {
	bounds, unit := m.LatencyDistributionBuckets, time.Millisecond
	if w := m.Workflow; w != nil && len(w.LatencyDistributionBuckets) > 0 && w.unit() > 0 {
		bounds, unit = w.LatencyDistributionBuckets, w.unit()
	}
	var buckets []float64
	for _, bound := range bounds {
		buckets = append(buckets, float64(bound)*float64(unit)/float64(time.Millisecond))
	}
	slices.Sort(buckets)
	return slices.Compact(buckets)
}

// FailsOnCodeMismatch reports whether OnCodeMismatch is "fail".
func (w *Workflow) FailsOnCodeMismatch() bool { return strings.EqualFold(w.OnCodeMismatch, "fail") }
