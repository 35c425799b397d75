// Package slots describes the concurrency limits and the rates for which turns and activities wait, and what holds their slots.
package slots

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
)

// Work names the turns of a workflow, or the runs of an activity.
type Work struct {
	Turn bool   `json:"turn,omitempty"`
	Name string `json:"name,omitempty"`
}

// Kind returns "workflow" or "activity".
func (w Work) Kind() string {
	if w.Turn {
		return "workflow"
	}
	return "activity"
}

// Limit is a number of slots, or of starts in a period.
type Limit struct {
	// Work is what takes the slots. Without a name, that is all work of its kind.
	Work
	// Setting is the field of spec.workflow. It is empty for the capacity of the workers, which all work shares.
	Setting string `json:"setting,omitempty"`
	Size    int    `json:"size"`
	// Period is 0 unless the limit is a rate.
	Period time.Duration `json:"period,omitempty"`
	// PerKey says that each key of instances has the whole limit.
	PerKey bool `json:"perKey,omitempty"`
	// Shared says that the limit applies to all replicas together.
	Shared bool `json:"shared,omitempty"`
	// InWorker says that the limit is the SDK's own. A worker has the tasks that wait for it, and they hold all other slots.
	InWorker bool `json:"inWorker,omitempty"`
}

// Limits returns the limits of some work. All work takes the shared ones in this order, so it cannot deadlock. The narrowest
// comes first, so work that waits for its name holds up no other names. No work waits for those with PerKey, which are last:
// it takes them only if they are free.
func Limits(c *resource.Workflow, w Work) (all []Limit) {
	kind := Work{Turn: w.Turn}
	names := c.ActivityConcurrencyLimits
	named := Limit{Work: w, Setting: "activityConcurrencyLimits", Shared: true}
	own := Limit{Work: kind, Setting: "maxConcurrentActivityInvocations", Size: c.MaxConcurrentActivityInvocations}
	global := Limit{Work: kind, Setting: "globalMaxConcurrentActivityInvocations", Size: c.GlobalMaxConcurrentActivityInvocations, Shared: true}
	if w.Turn {
		names = c.WorkflowConcurrencyLimits
		named.Setting = "workflowConcurrencyLimits"
		own.Setting, own.Size = "maxConcurrentWorkflowInvocations", c.MaxConcurrentWorkflowInvocations
		global.Setting, global.Size = "globalMaxConcurrentWorkflowInvocations", c.GlobalMaxConcurrentWorkflowInvocations
	}
	var item resource.ConcurrencyLimit
	if i := slices.IndexFunc(names, func(n resource.ConcurrencyLimit) bool { return n.Name == w.Name }); i >= 0 {
		item = names[i]
	}
	rate, ofKey, rateOfKey := named, named, named
	named.Size = item.MaxConcurrent
	rate.Size, rate.Period = item.Rate.Count, item.Rate.Period
	ofKey.Size, ofKey.PerKey = item.PerKey.MaxConcurrent, true
	rateOfKey.Size, rateOfKey.Period, rateOfKey.PerKey = item.PerKey.Rate.Count, item.PerKey.Rate.Period, true
	for _, l := range [...]Limit{rate, named, own, global, ofKey, rateOfKey} {
		if l.Size > 0 {
			all = append(all, l)
		}
	}
	return all
}

// SameLimits reports whether two settings give all work the same limits.
func SameLimits(a, b *resource.Workflow) bool {
	return a.MaxConcurrentActivityInvocations == b.MaxConcurrentActivityInvocations &&
		a.MaxConcurrentWorkflowInvocations == b.MaxConcurrentWorkflowInvocations &&
		a.GlobalMaxConcurrentActivityInvocations == b.GlobalMaxConcurrentActivityInvocations &&
		a.GlobalMaxConcurrentWorkflowInvocations == b.GlobalMaxConcurrentWorkflowInvocations &&
		slices.Equal(a.ActivityConcurrencyLimits, b.ActivityConcurrencyLimits) &&
		slices.Equal(a.WorkflowConcurrencyLimits, b.WorkflowConcurrencyLimits)
}

// Semaphore returns the limit for a limiter. key is the instance's key, and matters only with PerKey.
func (l Limit) Semaphore(key string) limiter.Limit {
	return limiter.Limit{Key: l.name(key), Size: l.Size, Period: l.Period, Shared: l.Shared}
}

// name returns the semaphore's name. The scheduler knows shared limits by name, so all releases must agree on it.
func (l Limit) name(key string) string {
	switch {
	case l.PerKey:
		return fmt.Sprintf("key %q %s/%s", key, l.Kind(), l.Name)
	case l.Setting == "":
		return "room"
	case !l.Shared:
		return "own " + l.Kind()
	case l.Name == "":
		return l.Kind()
	}
	return l.Kind() + "/" + l.Name
}

// String names a limit for people.
func (l Limit) String() string {
	switch {
	case l.InWorker:
		return fmt.Sprintf("its worker's pool (%d work items at once)", l.Size)
	case l.Setting == "":
		return fmt.Sprintf("the workers' capacity (%d work items)", l.Size)
	case !l.Shared:
		return fmt.Sprintf("spec.workflow.%s (%d per sidecar)", l.Setting, l.Size)
	case l.Name == "":
		return fmt.Sprintf("spec.workflow.%s (%d across all replicas)", l.Setting, l.Size)
	}
	size, each := strconv.Itoa(l.Size), ""
	if l.Period > 0 {
		size = "a rate of " + resource.Rate{Count: l.Size, Period: l.Period}.String()
	}
	if l.PerKey {
		each = " and each key"
	}
	return fmt.Sprintf("spec.workflow.%s (%s for %.100s%s across all replicas)", l.Setting, size, l.Name, each)
}

// Remedy says how to get a slot sooner.
func (l Limit) Remedy() string {
	switch {
	case l.Period > 0 && l.PerKey:
		return "wait, or raise perKey.rate"
	case l.Period > 0:
		return "wait, or raise the rate"
	case l.PerKey:
		return "if other activities with this key hang, set spec.workflow.activityTimeout; otherwise wait, or raise perKey.maxConcurrent"
	}
	const hang = "if the tasks that hold the slots hang, restart their worker"
	remedy := hang + " and set spec.workflow.activityTimeout"
	if l.Turn || l.InWorker { // a timeout does not interrupt the code
		remedy = hang
	}
	if l.Setting == "" {
		return remedy + "; otherwise wait, or add a worker"
	}
	return remedy + "; otherwise wait, or raise the limit"
}

// covers reports whether some work takes a slot of the limit.
func (l Limit) covers(w Work) bool {
	return l.Setting == "" || l.Turn == w.Turn && (l.Name == "" || l.Name == w.Name)
}
