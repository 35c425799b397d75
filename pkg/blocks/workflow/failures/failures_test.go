package failures_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
	"github.com/hyperdapr/dapr/pkg/resource"
)

type failure = protos.TaskFailureDetails

func TestPause(t *testing.T) {
	p := failures.Policy{Retries: []resource.ActivityRetry{
		{Name: "once", MaxAttempts: new(1)}, {Except: []string{"Declined", "no funds"}}, {Name: "always", MaxAttempts: new(-1)},
	}}
	for i, c := range []struct {
		activity string
		failed   int
		failure  *failure
		want     time.Duration
	}{
		{"a", 1, nil, time.Second},
		{"a", 9, nil, 256 * time.Second},
		{"a", 10, nil, 0},
		{"once", 1, nil, 0},
		{"always", 1000, &failure{ErrorType: "Declined"}, 5 * time.Minute},
		{"dapr.internal.mcp.call", 1, nil, 0},
		{"a", 1, &failure{IsNonRetriable: true}, 0},
		{"always", 1, &failure{ErrorType: "NonRetryableError"}, 0},
		{"a", 1, &failure{ErrorType: "Shop.DeclinedException"}, 0},
		{"a", 1, &failure{ErrorType: "java.lang.RuntimeException", ErrorMessage: "shop.DeclinedError: 402"}, 0},
		{"a", 1, &failure{ErrorType: "shop.Bank$Declined"}, 0},
		{"a", 1, &failure{InnerFailure: &failure{ErrorMessage: "402: no funds."}}, 0},
		{"a", 1, &failure{ErrorType: "NotDeclined", ErrorMessage: "Declined2"}, time.Second},
	} {
		pause, ok := p.Pause(c.activity, c.failed, c.failure)
		assert.Equal(t, c.want, pause, i)
		assert.Equal(t, c.want > 0, ok, i)
	}
}

func TestAnExceptionAppliesOnlyToTheStepWhoseErrorIsPassedOn(t *testing.T) {
	p := failures.Policy{OnFailure: []resource.FailureRule{{Action: "Stall", Except: []string{"Declined"}}, {Name: "plain", Action: "fail"}}}
	assert.False(t, p.Stalls("plain", nil))
	for _, message := range []string{"", "no funds"} {
		events := failedSteps(t, message)
		assert.False(t, p.Stalls("w", &failure{ErrorMessage: "Activity task #1 failed: " + message}, events))
		assert.True(t, p.Stalls("w", &failure{ErrorMessage: "division by zero", IsNonRetriable: true}, events))
		assert.False(t, p.Stalls("w", &failure{ErrorMessage: "Task is already completed"}, events))
		assert.False(t, p.Stalls("w", &failure{ErrorMessage: "1 out of 3 tasks failed with an exception. See the exceptions list for details."}, events))
	}
}

func TestAnExceptionAppliesThroughAnyNumberOfChildren(t *testing.T) {
	p := failures.Policy{OnFailure: []resource.FailureRule{{Action: "stall", Except: []string{"Declined"}}}}
	events, fatal := failedSteps(t, "no funds"), &failure{ErrorMessage: "Task failed: no funds"}
	for range 5 {
		end := &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: &protos.CompleteWorkflowAction{FailureDetails: fatal}}
		failures.AddCause(&protos.WorkflowRequest{PastEvents: historytest.History(t, `executionStarted{parentInstance{}}`), NewEvents: events},
			&protos.WorkflowResponse{Actions: []*protos.WorkflowAction{{WorkflowActionType: end}}})
		assert.Nil(t, fatal.GetInnerFailure().GetInnerFailure().GetInnerFailure())

		events = historytest.History(t, `eventId:1 childWorkflowInstanceCreated{name:"c"}`, `childWorkflowInstanceFailed{taskScheduledId:1}`)
		events[1].GetChildWorkflowInstanceFailed().FailureDetails = fatal
		fatal = &failure{ErrorMessage: "Child workflow 'c' failed"}
		assert.False(t, p.Stalls("w", fatal, events))
	}
}

// failedSteps returns a history in which one activity after the other fails. Their IDs begin with 1.
func failedSteps(t *testing.T, messages ...string) []*protos.HistoryEvent {
	t.Helper()
	var events []string
	for i, message := range messages {
		events = append(events, fmt.Sprintf(`eventId:%d taskScheduled{name:"a%[1]d"}`, i+1),
			fmt.Sprintf(`taskFailed{taskScheduledId:%d failureDetails{errorType:"Declined" errorMessage:%q}}`, i+1, message))
	}
	return historytest.History(t, events...)
}

func TestAStallAndARerunBlameTheSameStep(t *testing.T) {
	long := strings.Repeat("x", 2000)
	history := failedSteps(t, "bank down", "down", "down", "", "", long, "full\n", "other")
	for text, id := range map[string]int{"bank down": 1, "task #2 failed: down": 2, "down": 3, "task #4 failed: ": 4, "": 5, long[:1000]: 6, "full": 7} {
		fatal, at := &failure{ErrorMessage: text}, 2*id-1
		assert.Same(t, history[at], failures.Cause(fatal, history), id)
		assert.Equal(t, at, failures.FirstToForget(history, fatal), id)
	}
	assert.Nil(t, failures.Cause(&failure{ErrorMessage: "division by zero"}, history))
	retry := historytest.History(t, `eventId:9 taskScheduled{name:"a8"}`)
	assert.Nil(t, failures.Cause(&failure{ErrorMessage: "other"}, history, retry))
}

func TestTheRowOfAttempts(t *testing.T) {
	const row = "\x01\x07\x01E\x04down\x03\x02\x01\x09\x05\x01\x02"
	stored := failures.Attempts{3: {Failed: 2, Exempt: 1, Due: time.UnixMilli(9).UTC(), FailedAt: time.UnixMilli(5).UTC(), ErrorType: "E", Error: "down"}}
	assert.Equal(t, row, string(stored.Encode()))
	decoded, err := failures.Decode([]byte(row))
	require.NoError(t, err)
	assert.Equal(t, stored, decoded)
	for n := range len(row) {
		decoded, err = failures.Decode([]byte(row[:n]))
		assert.Empty(t, decoded)
		hasNoEntries := n == 0 || strings.HasSuffix(row[:n], "down")
		assert.Equal(t, hasNoEntries, err == nil, n)
	}

	for id := range int32(failures.MaxActivities) {
		stored[id] = failures.Attempt{Failed: 1000, Due: time.Now(), FailedAt: time.Now(), Error: fmt.Sprintf("%500d", id)}
	}
	assert.Less(t, len(stored.Encode()), 300_000)
	decoded, err = failures.Decode(stored.Encode())
	require.NoError(t, err)
	assert.Len(t, decoded, failures.MaxActivities)
}
