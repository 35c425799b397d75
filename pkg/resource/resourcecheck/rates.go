package resourcecheck

import "github.com/hyperdapr/dapr/pkg/resource"

// checkRates finds the rates that an SDK's own queue can turn into a burst.
func (c *checker) checkRates(config *resource.Configuration) {
	w := config.Spec.Workflow
	if w.MaxConcurrentActivityInvocations > 0 || w.GlobalMaxConcurrentActivityInvocations > 0 {
		return
	}
	for _, l := range w.ActivityConcurrencyLimits {
		// The concurrency limit of a key bounds only that key's burst.
		unbounded := l.Rate.Count > 0 || l.PerKey.Rate.Count > 0 && l.PerKey.MaxConcurrent == 0
		if unbounded && l.MaxConcurrent == 0 {
			// The field has no index, because the list has lost its invalid items.
			c.warning(config.Head(), "spec.workflow.activityConcurrencyLimits", "%.200q has a rate but no concurrency limit, so the SDK can queue its activities "+
				"behind slow ones, and then start them all at once: set maxConcurrentActivityInvocations, or the item's maxConcurrent, to at most the size of the worker's pool", l.Name)
		}
	}
}
