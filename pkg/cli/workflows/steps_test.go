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
