package runqueue

import (
	"cmp"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
)

// storedLimits is Limits in the head of a queue.
type storedLimits struct {
	Total  int `json:"total,omitempty"`
	PerKey int `json:"perKey,omitempty"`
}

// adoptLimits chooses the limits with which the owner hands out slots, and notes them in the head.
//
// A sidecar without a worker may have been started without the app's Configuration, so it never raises or removes a
// stored limit. It does pass on a slot that has become free, because only an admitted instance wakes an app that has
// scaled to zero. If it knows no limit at all, it uses the strictest one.
func (b *batch) adoptLimits(lacksWorker bool) {
	if !lacksWorker {
		b.head.Limits = storedLimits(b.limits)
		return
	}
	stored := b.head.Limits
	b.head.Limits = storedLimits{stricter(stored.Total, b.limits.Total), stricter(stored.PerKey, b.limits.PerKey)}
	b.limits = cmp.Or(lanes.Limits(b.head.Limits), lanes.Limits{Total: 1})
}

// stricter returns the lower of two limits, where 0 means no limit.
func stricter(a, b int) int { return cmp.Or(min(a, b), a, b) }
