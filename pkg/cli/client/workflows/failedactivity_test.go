package workflows

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestTheForemostFailedActivity(t *testing.T) {
	var e workflowapi.Explanation
	e.ID = "order"
	foremost := func() FailedActivity {
		activity, found := FailedActivityOf(e)
		assert.Equal(t, activity.Name != "", found)
		return activity
	}
	assert.Zero(t, foremost())

	cause := &workflowapi.FailedStep{Kind: ActivityStep, Name: "charge", EventID: 2}
	e.FailedSteps = []workflowapi.FailedStep{{Kind: ChildStep, InstanceID: "child", Cause: cause}}
	e.Waits = []workflowapi.Wait{{Name: "poll", EventID: new(int32(5)), Attempt: workflowapi.Attempt{Number: 2, LastFailed: time.Now()}}}
	assert.Equal(t, FailedActivity{"poll", "order", 5}, foremost())
	e.FailedSteps[0].Fatal = true
	assert.Equal(t, FailedActivity{"charge", "child", 2}, foremost())
}

func TestAStepAndItsFailureHaveOneCount(t *testing.T) {
	step := &Step{Kind: ActivityStep, Attempts: []*Attempt{{EventID: 1, Failed: true, End: time.Now()}}}
	course := Course{Steps: []*Step{step}}
	e := workflowapi.Explanation{FailedSteps: []workflowapi.FailedStep{{Kind: ActivityStep, EventID: 1, Attempts: 4}}}
	course.AddFailures(&e)
	course.AddRetries([]workflowapi.EarlierRetry{{Steps: []workflowapi.RetriedStep{{EventID: 1}}}})
	assert.Equal(t, 4, e.FailedSteps[0].Attempts)
	assert.Equal(t, 4, step.Count())
}
