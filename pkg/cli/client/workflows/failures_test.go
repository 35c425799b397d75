package workflows

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestFailedSteps(t *testing.T) {
	fails := func(id int, name, message string) string {
		return fmt.Sprintf(`eventId:%d taskScheduled{name:%q}; taskFailed{taskScheduledId:%[1]d failureDetails{errorMessage:%[3]q}}; `, id, name, message)
	}
	ends := func(message string) string {
		return fmt.Sprintf(`executionCompleted{failureDetails{errorMessage:%q}}`, message)
	}
	for name, c := range map[string]struct{ history, want string }{
		"after retries":          {fails(0, "pay", "busy") + fails(1, "pay", "declined") + ends("task failed: declined"), "pay 2 fatal"},
		"a retry has succeeded":  {fails(0, "pay", "busy") + `eventId:1 taskScheduled{name:"pay"}; taskCompleted{taskScheduledId:1}; ` + ends("busy"), ""},
		"a retry runs":           {fails(0, "pay", "busy") + `eventId:1 taskScheduled{name:"pay"}`, "pay 1"},
		"the workflow's own bug": {fails(0, "pay", "") + ends("no such key"), "pay 1"},
		"a failed compensation":  {fails(0, "undo", "no") + fails(1, "pay", "no money") + ends("order: no money"), "pay 1 fatal, undo 1"},
		"a child in .NET":        {`childWorkflowInstanceCreated{name:"pack"}; childWorkflowInstanceFailed{}; ` + ends("Child workflow 'pack' failed"), "pack 1 fatal"},
		"the same message":       {fails(0, "a", "busy") + fails(1, "b", "busy") + ends("Activity task #1 failed: busy"), "b 1 fatal, a 1"},
	} {
		b := newCourseBuilder()
		eachOf(t, b.add, strings.Split(c.history, "; ")...)
		var got []string
		for _, s := range b.finish().failedSteps(nil) {
			got = append(got, fmt.Sprint(s.Name, " ", s.Attempts, map[bool]string{true: " fatal"}[s.Fatal]))
		}
		assert.Equal(t, c.want, strings.Join(got, ", "), name)
	}

	b, history := newCourseBuilder(), ""
	for id := range maxFailedSteps + 2 {
		history += fails(id, fmt.Sprint("task", id), fmt.Sprintf("(%d)", id))
	}
	eachOf(t, b.add, strings.Split(history+ends("(11)"), "; ")...)
	var e workflowapi.Explanation
	b.finish().AddFailures(&e)
	assert.Equal(t, "task11", e.FailedSteps[0].Name, "the fatal step is never left out")
	assert.Equal(t, []int{maxFailedSteps, 2}, []int{len(e.FailedSteps), e.MoreFailedSteps})
}

func TestAStallHasItsFatalStepWithAllAttempts(t *testing.T) {
	b := newCourseBuilder()
	eachOf(t, b.add, `eventId:0 taskScheduled{name:"pay"}`, `taskFailed{failureDetails{errorMessage:"busy"}}`, `eventId:1 taskScheduled{name:"pay"}`)
	held := workflowapi.FailedStep{Kind: ActivityStep, Name: "pay", EventID: 1, Attempts: 3, ErrorMessage: "down", StackTrace: "at pay"}
	e := workflowapi.Explanation{
		Instance: workflowapi.Instance{StallReason: workflowapi.StallFailure, StallError: "task failed: down"}, FailedSteps: []workflowapi.FailedStep{held},
	}
	b.finish().AddFailures(&e)
	held.Attempts, held.Fatal = 4, true
	assert.Equal(t, []workflowapi.FailedStep{held}, e.FailedSteps)
}

func TestTheCourseMarksLostTimers(t *testing.T) {
	b := newCourseBuilder()
	eachOf(t, b.add, `eventId:0 timerCreated{fireAt{seconds:9}}`, `workflowStarted{}`, `eventRaised{name:"go"}`, `eventId:1 timerCreated{fireAt{seconds:99}}`)
	steps := b.finish().Steps
	assert.True(t, steps[0].Last().Lost)
	assert.False(t, steps[2].Last().Lost)
}
