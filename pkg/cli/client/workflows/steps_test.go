package workflows

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
)

// outline writes an attempt as x if it has failed and o otherwise, and a pause as a dash.
func outline(steps []*Step) (lines []string) {
	for _, s := range steps {
		line := s.Kind + " "
		for _, a := range s.Attempts {
			line += map[bool]string{true: "x", false: "o"}[a.Failed]
			if !a.RetryAt.IsZero() {
				line += "-"
			}
		}
		lines = append(lines, line)
	}
	return lines
}

// The files are histories from durabletask-go 0.12, the Python SDK 1.18 and the JavaScript SDK 3.18, without stack
// traces, trace contexts and routers. The workflow retries an activity, sleeps, retries a child, and runs five activities
// with the same input at once. Go and Python use a retry policy, also for the five. JavaScript has none, and loops.
func TestPausesBelongToTheirTask(t *testing.T) {
	for sdk, retried := range map[string]int{"go": 2, "python": 2, "javascript": 0} {
		t.Run(sdk, func(t *testing.T) {
			history, err := os.ReadFile("testdata/retries-" + sdk + ".jsonl")
			require.NoError(t, err)
			b, whileWaiting := newCourseBuilder(), []string(nil)
			for line := range bytes.Lines(history) {
				e := new(protos.HistoryEvent)
				require.NoError(t, protojson.Unmarshal(line, e))
				if b.add(e); e.GetTimerCreated() != nil && whileWaiting == nil {
					whileWaiting = outline(b.Steps)
				}
			}
			got := outline(b.Steps)
			assert.Equal(t, []string{"activity x-x-o", "timer o", "child x-x-o"}, got[:3])
			slices.Sort(got[3:])
			assert.Equal(t, slices.Concat(slices.Repeat([]string{"activity o"}, 5-retried), slices.Repeat([]string{"activity x-o"}, retried)), got[3:])
			if retried > 0 {
				assert.Equal(t, []string{"activity x-"}, whileWaiting)
			}
		})
	}
}

func TestWhichUnmarkedTimerIsAPause(t *testing.T) {
	const failure = `eventId:0 taskScheduled{name:"a"}; taskFailed{taskScheduledId:0}; eventId:1 timerCreated{fireAt{seconds:9} %s}; workflowStarted{}; timerFired{timerId:1}; `
	for history, want := range map[string][]string{
		fmt.Sprintf(failure, `name:"a-retry"`) + `eventId:2 taskScheduled{name:"a"}`:           {"activity x-o"},
		fmt.Sprintf(failure, `externalEvent{name:"go"}`) + `eventId:2 taskScheduled{name:"a"}`: {"activity xo", "timer o"},
		fmt.Sprintf(failure, "") + `eventId:2 taskScheduled{name:"b"}`:                         {"activity x", "timer o", "activity o"},
		fmt.Sprintf(failure, "") + `workflowStarted{}; eventId:2 taskScheduled{name:"a"}`:      {"activity xo", "timer o"},
	} {
		b := newCourseBuilder()
		eachOf(t, b.add, strings.Split(history, "; ")...)
		assert.Equal(t, want, outline(b.Steps), history)
	}
}

func courseOf(t *testing.T, history string) Course {
	t.Helper()
	b := newCourseBuilder()
	eachOf(t, b.add, strings.Split(history, "; ")...)
	return b.finish()
}

// The .NET SDK gives each attempt a new ID. Here the second of two equal calls is retried first.
func TestAnAttemptWithANewIDFollowsItsPause(t *testing.T) {
	course := courseOf(t, `eventId:0 taskScheduled{taskExecutionId:"a"}; eventId:1 taskScheduled{taskExecutionId:"b"}; taskFailed{}; taskFailed{taskScheduledId:1}; `+
		`eventId:2 timerCreated{activityRetry{taskExecutionId:"b"}}; timerFired{timerId:2}; eventId:3 taskScheduled{taskExecutionId:"c"}; `+
		`eventId:4 childWorkflowInstanceCreated{instanceId:"d"}; childWorkflowInstanceFailed{taskScheduledId:4}; eventId:5 timerCreated{childWorkflowRetry{instanceId:"e"}}`)
	assert.Equal(t, []string{"activity x", "activity x-o", "child x-"}, outline(course.Steps))
}

func TestATimeoutIsCanceledUnlessTheWorkflowReactsToIt(t *testing.T) {
	const wait, raised, fired = `timerCreated{externalEvent{name:"go"}}; `, `eventRaised{name:"go"}; `, `workflowStarted{}; timerFired{}`
	for history, want := range map[string]bool{
		wait + raised + fired:                            true,
		`executionStarted{}; ` + raised + wait + fired:   true,
		wait + raised + fired + `; executionCompleted{}`: false,
	} {
		steps := slices.DeleteFunc(courseOf(t, history).Steps, func(s *Step) bool { return s.Kind != TimerStep })
		assert.Equal(t, want, steps[0].Last().Cancelled, history)
	}
}

func TestEveryKindOfEventIsInTheCourse(t *testing.T) {
	// These events enclose a turn or an execution, or end a step that another event has begun.
	withoutStep := strings.Fields(`workflowStarted workflowCompleted executionStarted executionCompleted continueAsNew
		taskCompleted taskFailed timerFired childWorkflowInstanceCompleted childWorkflowInstanceFailed`)
	kinds := new(protos.HistoryEvent).ProtoReflect().Descriptor().Oneofs().ByName("eventType").Fields()
	for i := range kinds.Len() {
		if kind := kinds.Get(i).TextName(); !slices.Contains(withoutStep, kind) {
			assert.Len(t, courseOf(t, kind+"{}").Steps, 1, kind)
		}
	}
}

func TestOnlyASampledTraceIsLinked(t *testing.T) {
	for flags, want := range map[string]string{"00": "", "01": "abc", "02": "", "03": "abc", "x": ""} {
		assert.Equal(t, want, courseOf(t, `executionStarted{parentTraceContext{traceParent:"00-abc-def-`+flags+`"}}`).TraceID, flags)
	}
}
