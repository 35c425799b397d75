package retry_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

// parseHistory makes an event of each word, such as "call:1:charge". The word "|" begins a turn.
func parseHistory(t *testing.T, text string) []*protos.HistoryEvent {
	t.Helper()
	formats := map[string]string{
		"|": `workflowStarted{}`, "start": `executionStarted{}`, "child-start": `executionStarted{parentInstance{workflowInstance{instanceId:"mother"}}}`,
		"call": `eventId:%s taskScheduled{name:%q}`, "done": `taskCompleted{taskScheduledId:%s}`, "fail": `taskFailed{taskScheduledId:%s failureDetails{errorMessage:%q}}`,
		"sleep": `eventId:%s timerCreated{}`, "pause": `eventId:%s timerCreated{activityRetry{}}`, "fire": `timerFired{timerId:%s}`, "event": `eventRaised{}`,
		"child": `eventId:%s childWorkflowInstanceCreated{name:"order"}`, "child-fails": `childWorkflowInstanceFailed{taskScheduledId:%s}`, "send": `eventId:%s eventSent{name:"credit"}`,
		"suspend": `executionSuspended{}`, "resume": `executionResumed{}`, "stall": `executionStalled{}`,
		"end": `executionCompleted{workflowStatus:ORCHESTRATION_STATUS_FAILED failureDetails{errorMessage:%q}}`,
	}
	var lines []string
	for word := range strings.FieldsSeq(text) {
		parts := strings.Split(word, ":")
		var args []any
		for _, part := range parts[1:] {
			args = append(args, part)
		}
		lines = append(lines, fmt.Sprintf(formats[parts[0]], args...))
	}
	return historytest.History(t, lines...)
}

// withoutIdentity removes what tells a rerun's events from those of its source.
func withoutIdentity(events []*protos.HistoryEvent) (texts []string) {
	for _, e := range events {
		e.Timestamp = nil
		if start := e.GetExecutionStarted(); start != nil {
			start.WorkflowInstance = nil
		} else if task := e.GetTaskScheduled(); task != nil {
			task.RerunParentInstanceInfo = nil
		}
		texts = append(texts, e.String())
	}
	return texts
}

func TestFromFailure(t *testing.T) {
	for name, c := range map[string]struct{ kept, rest, inbox string }{
		"the first turn":                   {"", "| start event end:bug", "start event"},
		"a bug after a step":               {"| start call:0:a", "| done:0 end:bug", "done:0"},
		"a step after an approval":         {"| start call:0:a | done:0 | event call:1:b | event", "| fail:1:down event end:down", "event"},
		"an error in other words":          {"| start call:0:a", "| fail:0:down end:unpaid", ""},
		"a compensation":                   {"| start call:0:a", "| fail:0:down call:1:undo | event | done:1 end:down", "event"},
		"a caught failure":                 {"| start call:0:a | fail:0:down call:1:b", "| fail:1:down end:down", ""},
		"a caught failure and a bug":       {"| start call:0:a | fail:0:down call:1:b", "| done:1 end:bug", "done:1"},
		"a retry loop that has succeeded":  {"| start call:0:a | fail:0:down sleep:1 | fire:1 call:2:a", "| done:2 end:shutdown", "done:2"},
		"a fan-out":                        {"| start call:0:a call:1:b call:2:c call:3:d | done:3", "| fail:1:busy | done:2 | fail:0:down end:down", "done:2"},
		"a suspension that has ended":      {"| start call:0:a | suspend | resume", "| fail:0:down end:down", ""},
		"a suspension and a stall":         {"| start call:0:a", "stall suspend | resume fail:0:down end:down", ""},
		"a fan-out that exhausts a policy": {"| start call:0:a call:1:b | fail:0:down pause:2 | fire:2 call:3:a", "| fail:3:down | fail:1:down pause:4 | fire:4 call:5:b | fail:5:down end:down", ""},
	} {
		t.Run(name, func(t *testing.T) {
			history, inbox, err := retry.RerunFailed{ID: "old", History: parseHistory(t, c.kept+" "+c.rest)}.Rerun("new", name == "a compensation", historytest.Minute(100))
			require.NoError(t, err)
			assert.Equal(t, withoutIdentity(parseHistory(t, c.kept)), withoutIdentity(history))
			assert.Equal(t, withoutIdentity(parseHistory(t, c.inbox)), withoutIdentity(inbox))
		})
	}
}

func TestFromFailureNamesWhatWouldHelp(t *testing.T) {
	for history, want := range map[string]string{
		"| start stall": `"old" is not FAILED`, "| child-start end:bug": `rerun its parent "mother"`, "| end:lost": "start the workflow again",
		"| start call:0:a | fail:0:down call:1:undo | done:1 end:down": `has begun the activity "undo" after`,
		"| start call:0:a | fail:0:down send:1 end:down":               `has begun sending the event "credit" after`,
		"| start call:0:a call:1:b | fail:0:down end:down":             `repeat "b", which has no recorded result and may have succeeded: continue it under its own ID with "dapr workflow retry"`,
		"| start call:0:a call:1:b | done:0 end:bug":                   `repeat "b"`,
		"| start send:0 call:1:a | fail:1:down end:down":               `send the event "credit" again`,
		"| start child:0 | child-fails:0 end:down":                     `repeat all steps of the child workflow "order"`,
	} {
		_, _, err := retry.RerunFailed{ID: "old", History: parseHistory(t, history)}.Rerun("new", false, historytest.Minute(0))
		assert.ErrorContains(t, err, want)
	}
}

func TestARerunRestartsOnlyAChildThatHasDoneNothing(t *testing.T) {
	for child, accepted := range map[string]bool{
		"| start end:bug": true, "| start sleep:0 | fire:0 call:1:a | fail:1:down end:down": true,
		"": false, "| start call:0:a | done:0 end:bug": false, "| start call:0:a call:1:b | fail:0:down end:down": false,
		"| start send:0 end:bug": false, "| start child:0 | child-fails:0 end:down": false,
	} {
		source := retry.RerunFailed{
			ID: "old", History: parseHistory(t, "| start child:0 | child-fails:0 end:down"),
			ChildHistory: func(*protos.HistoryEvent) ([]*protos.HistoryEvent, error) { return parseHistory(t, child), nil },
		}
		_, _, err := source.Rerun("new", false, historytest.Minute(0))
		assert.Equal(t, accepted, err == nil, "%s: %v", child, err)
		_, _, err = source.Rerun("new", true, historytest.Minute(0))
		assert.NoError(t, err, child)
	}
}

func TestARerunKeepsTheStepsOfAParallelBranch(t *testing.T) {
	code := dotnet.Workflows{"": func(c *dotnet.Context, _ string) (string, error) {
		pay := c.CallActivity("pay", "")
		return "", c.WhenAll(pay, c.Async(func() (string, error) {
			_, _ = c.Await(c.CallActivity("pack", ""))
			return c.Await(c.CallActivity("ship", ""))
		}))
	}}
	source := retry.RerunFailed{
		ID: "old", History: parseHistory(t, "| start call:0:pay call:1:pack | fail:0:down | done:1 call:2:ship | done:2 end:down"),
		Replay: func(past, events []*protos.HistoryEvent) (*protos.WorkflowResponse, error) {
			return code.Turn(&protos.WorkflowRequest{PastEvents: past, NewEvents: events}), nil
		},
	}
	history, inbox, err := source.Rerun("new", false, historytest.Minute(100))
	require.NoError(t, err)
	assert.Equal(t, withoutIdentity(parseHistory(t, "| start call:0:pay call:1:pack | | done:1 call:2:ship | done:2")), withoutIdentity(history))
	assert.Empty(t, inbox)
}
