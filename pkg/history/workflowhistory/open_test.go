package workflowhistory_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/history/historytest"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

func TestOpen(t *testing.T) {
	history := historytest.History(t,
		`eventRaised{name:"go"}`, // a later wait has no timer if it takes this one
		`eventId:0 taskScheduled{}`, `eventId:1 taskScheduled{}`, `eventId:2 childWorkflowInstanceCreated{}`, `eventId:3 childWorkflowInstanceCreated{}`,
		`eventId:4 timerCreated{externalEvent{name:"go"}}`, `eventId:5 timerCreated{externalEvent{name:"Go"}}`, `eventId:6 timerCreated{externalEvent{name:"go"}}`,
		`eventId:7 timerCreated{name:"go"}`,
		`taskFailed{taskScheduledId:0}`, `childWorkflowInstanceCompleted{taskScheduledId:3}`, `timerFired{timerId:4}`, `eventRaised{name:"GO"}`,
	)
	var open []int32
	for _, e := range workflowhistory.OpenStepsOf(history) {
		open = append(open, e.GetEventId())
	}
	assert.Equal(t, []int32{1, 2, 6, 7}, open)
}

func TestAStepReplacesTheEndlessTimerWithItsNumber(t *testing.T) {
	const wait = `timerCreated{fireAt{seconds:253402300799} externalEvent{name:"go"}}`
	history := historytest.History(t, `eventId:1 `+wait, `eventId:2 `+wait,
		`eventRaised{name:"go"}`, `eventId:1 taskScheduled{}`, `eventId:2 taskScheduled{}`, `eventRaised{name:"go"}`)
	assert.Equal(t, history[3:5], workflowhistory.OpenStepsOf(history))
}
