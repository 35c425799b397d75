package slots

import (
	"math"
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// Shared returns the limits of activities that apply to all replicas together.
func Shared(c *resource.Workflow) (all []Limit) {
	add := func(name string) {
		for _, l := range Limits(c, Work{Name: name}) {
			if l.Shared && l.Name == name {
				all = append(all, l)
			}
		}
	}
	add("")
	for _, item := range c.ActivityConcurrencyLimits {
		add(item.Name)
	}
	return all
}

// Headroom returns how many more activities of a name could start if the app had more replicas, or math.MaxInt. keys
// is the number of waiting keys that are not at a limit of their own. A rate counts as unused; see WaitsForRate.
func Headroom(name string, keys int, reports []Report) int {
	room := math.MaxInt
	for _, r := range reports {
		for _, l := range r.Shared {
			switch {
			case !l.covers(Work{Name: name}):
			case l.PerKey:
				room = min(room, keys*min(l.Size, math.MaxInt32))
			default:
				room = min(room, l.Size-count(holders(l, reports, AnyReplica)))
			}
		}
		if len(r.Shared) > 0 { // all replicas have the same Configuration
			break
		}
	}
	return max(room, 0)
}

// WaitsForRate reports whether any replica waits for the rate of an activity.
func WaitsForRate(name string, reports []Report) bool {
	return slices.ContainsFunc(reports, func(r Report) bool {
		return slices.ContainsFunc(r.Waiting, func(g Group) bool { return g.Limit.Period > 0 && g.Limit.covers(Work{Name: name}) })
	})
}
