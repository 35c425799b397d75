package workflows

import (
	"cmp"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// FailedActivity identifies an activity that has failed, in an instance or in one of its descendants.
type FailedActivity struct {
	Name, Instance string
	EventID        int32
}

// FailedActivityOf returns the activity that an explanation has most to say about: the one that has made the instance fail or
// stall, or else the one that the sidecar has repeated most often, or else the last to fail.
func FailedActivityOf(e workflowapi.Explanation) (activity FailedActivity, found bool) {
	if fatalOf(e.FailedSteps) == nil {
		attempts := 0
		for _, w := range e.Waits {
			if w.EventID != nil && !w.Attempt.LastFailed.IsZero() && w.Attempt.Number > attempts {
				attempts = w.Attempt.Number
				activity = FailedActivity{Name: w.Name, Instance: e.ID, EventID: *w.EventID}
			}
		}
		if attempts > 0 {
			return activity, true
		}
	}
	if len(e.FailedSteps) == 0 {
		return activity, false
	}
	instance := e.ID
	for step := &e.FailedSteps[0]; step != nil; step = step.Cause {
		if step.Kind == ActivityStep {
			return FailedActivity{Name: step.Name, Instance: instance, EventID: step.EventID}, true
		}
		instance = cmp.Or(step.InstanceID, instance)
	}
	return activity, false
}
