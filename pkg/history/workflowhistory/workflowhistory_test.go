package workflowhistory_test

import (
	"slices"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

func events(t *testing.T, lines ...string) []*protos.HistoryEvent {
	t.Helper()
	all := make([]*protos.HistoryEvent, len(lines))
	for i, line := range lines {
		all[i] = new(protos.HistoryEvent)
		require.NoError(t, prototext.Unmarshal([]byte(line), all[i]))
	}
	return all
}

const (
	turn, start, end       = `workflowStarted{}`, `executionStarted{}`, `executionCompleted{workflowStatus:ORCHESTRATION_STATUS_FAILED}`
	suspend, resume, stall = `executionSuspended{}`, `executionResumed{}`, `executionStalled{}`
)

// Dapr takes the status from this library.
func TestEveryShortHistoryHasTheStatusThatDurabletaskGivesIt(t *testing.T) {
	possible := events(t, turn, suspend, resume, stall, `executionTerminated{}`, end)
	var extend func(history []*protos.HistoryEvent)
	extend = func(history []*protos.HistoryEvent) {
		want := runtimestate.RuntimeStatus(runtimestate.NewWorkflowRuntimeState("a", nil, history))
		require.Equal(t, want, workflowhistory.ProgressOf(history).Status(nil), "%v", history)
		for _, e := range possible {
			if len(history) < 5 {
				extend(append(slices.Clip(history), e))
			}
		}
	}
	extend(events(t, start))
}

func TestStatus(t *testing.T) {
	for _, c := range []struct {
		history, inbox []string
		want           string
	}{
		{nil, []string{start}, "PENDING"},
		{nil, []string{start, suspend}, "SUSPENDED"},
		{nil, []string{start, suspend, resume}, "PENDING"},
		{[]string{stall}, []string{start, suspend}, "STALLED"},
		{[]string{start, suspend}, []string{resume}, "SUSPENDED"},
		{[]string{start, suspend, stall}, []string{resume}, "STALLED"},
		{[]string{start, suspend, stall, turn}, nil, "SUSPENDED"},
		{[]string{start, suspend, stall, turn, resume}, nil, "RUNNING"},
	} {
		got := workflowhistory.ProgressOf(events(t, c.history...)).Status(events(t, c.inbox...))
		assert.Equal(t, "ORCHESTRATION_STATUS_"+c.want, got.String(), "history %v, inbox %v", c.history, c.inbox)
	}
}

func TestAnEventEndsTheOldestWaitAndAStepAnEndlessTimer(t *testing.T) {
	var s workflowhistory.Steps
	cancelled := make(map[int]int32)
	for i, e := range events(t,
		`eventId:0 timerCreated{externalEvent{name:"go"}}`, `eventId:1 timerCreated{externalEvent{name:"Go"}}`, `eventId:2 timerCreated{externalEvent{name:"go"}}`,
		`eventId:3 timerCreated{fireAt{seconds:253402300799} externalEvent{name:"stop"}}`,
		`timerFired{timerId:0}`, `eventRaised{name:"GO"}`, `eventId:3 taskScheduled{}`, `eventRaised{name:"stop"}`, `eventId:4 eventSent{}`,
	) {
		if timer, ok := s.Add(e); ok {
			cancelled[i] = timer.ID
		}
	}
	assert.Equal(t, map[int]int32{5: 1, 6: 3}, cancelled)
	assert.Equal(t, []int{2, 6, 8}, s.Open())
	assert.True(t, s.Awaits(dedup.KindTask, 3))
	assert.EqualValues(t, 5, s.NextID())
}

func TestAnEventCancelsATimeoutOnlyIfItsWaitIsCertain(t *testing.T) {
	const unnamed, named = `timerCreated{externalEvent{name:"go"}}`, `timerCreated{name:"go" externalEvent{name:"go"}}`
	const extended, raised = `eventId:2 timerCreated{name:"go-next" externalEvent{name:"go"}}`, `eventRaised{name:"go"}`
	for name, c := range map[string]struct {
		history []string
		timers  []int
	}{
		".NET and Python":             {[]string{unnamed, raised}, []int{0}},
		"it fires once":               {[]string{unnamed, raised, `timerFired{}`}, nil},
		"an endless wait":             {[]string{`timerCreated{fireAt{seconds:253402300799} externalEvent{name:"go"}}`, raised}, nil},
		"Go and Java":                 {[]string{named, "eventId:1 " + named, raised}, []int{1}},
		"Java: a long timeout":        {[]string{named, `timerFired{}`, extended, raised}, nil},
		"Java: and a newer short one": {[]string{named, "eventId:1 " + named, `timerFired{}`, extended, raised}, []int{1, 3}},
	} {
		var s workflowhistory.Steps
		for _, e := range events(t, c.history...) {
			s.Add(e)
		}
		assert.Equal(t, c.timers, s.Timers(), name)
	}
}

func TestAnEarlyEventEndsARecordedWait(t *testing.T) {
	for name, c := range map[string]struct {
		history string
		open    []int32
	}{
		"from the buffer":                {"task:a | raise:GO | end:0 wait:go", nil},
		"only one wait":                  {"task:a | raise:go | end:0 wait:go wait:go", []int32{2}},
		"the next event ends the next":   {"task:a | raise:go | end:0 wait:go wait:go | raise:go", nil},
		"another name":                   {"task:a | raise:go | end:0 wait:stop", []int32{1}},
		"an unrecorded wait has got it":  {"| raise:go wait:go", []int32{0}},
		"Go: an earlier wait has got it": {"task:a | raise:go end:0 named:go", []int32{1}},
		"Go: in the turn of the wait":    {"task:a | end:0 raise:go named:go named:go", []int32{2}},
	} {
		var w workflowhistory.Waits
		history := events(t, turns(c.history)...)
		for _, e := range history {
			w.Add(e)
		}
		var open []int32
		for _, at := range w.Open() {
			open = append(open, history[at].GetEventId())
		}
		assert.Equal(t, c.open, open, name)
	}
}

func TestAWaitThatHasGotAnEarlyEventConsumesNoOther(t *testing.T) {
	history := events(t, turns("task:a | raise:go | end:0 wait:go | raise:go")...)
	unconsumed := workflowhistory.UnconsumedEvents(history)
	require.Len(t, unconsumed, 1)
	assert.Same(t, history[len(history)-1], unconsumed[0].Event)
}
