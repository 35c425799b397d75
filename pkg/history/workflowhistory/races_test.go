package workflowhistory_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// turns expands a short notation. A bar begins a turn. The steps are numbered from 0, and "end:N" is the result of one.
// "js" is a timer without an origin, "named" a wait of the Go SDK, and "retry:N" the pause after the step N.
func turns(text string) (lines []string) {
	var kinds []string
	for word := range strings.FieldsSeq("| " + text) {
		kind, name, _ := strings.Cut(word, ":")
		due := fmt.Sprintf("timerCreated{fireAt{seconds:%d} ", 60*len(lines)+3600)
		step, begins := map[string]string{
			"task":  fmt.Sprintf(`taskScheduled{name:%q taskExecutionId:"%d"}`, name, len(kinds)),
			"child": fmt.Sprintf(`childWorkflowInstanceCreated{name:%q instanceId:"%d"}`, name, len(kinds)),
			"timer": due + "createTimer{}}",
			"day":   "timerCreated{fireAt{seconds:86400} createTimer{}}",
			"js":    due + "}",
			"wait":  due + fmt.Sprintf("externalEvent{name:%q}}", name),
			"named": due + fmt.Sprintf("name:%q externalEvent{name:%[1]q}}", name),
			"retry": due + fmt.Sprintf("activityRetry{taskExecutionId:%q}}", name),
			"again": due + fmt.Sprintf("childWorkflowRetry{instanceId:%q}}", name),
		}[kind]
		switch {
		case begins:
			lines, kinds = append(lines, fmt.Sprint("eventId:", len(kinds), " ", step)), append(kinds, kind)
		case kind == "|":
			lines = append(lines, "workflowStarted{}")
		case kind == "raise":
			lines = append(lines, fmt.Sprintf("eventRaised{name:%q}", name))
		case kinds[name[0]-'0'] == "task":
			lines = append(lines, "taskCompleted{taskScheduledId:"+name+"}")
		case kinds[name[0]-'0'] == "child":
			lines = append(lines, "childWorkflowInstanceCompleted{taskScheduledId:"+name+"}")
		default:
			lines = append(lines, "timerFired{timerId:"+name+"}")
		}
	}
	return lines
}

func TestLostTimers(t *testing.T) {
	for name, c := range map[string]struct {
		history string
		lost    []int32
	}{
		"an open race":                      {"wait:go timer", nil},
		"the event wins":                    {"wait:go timer | raise:GO task:a", []int32{1}},
		"the timer wins":                    {"wait:go timer | end:1 task:a", []int32{0}},
		"one of two events wins":            {"wait:yes wait:no | raise:yes wait:next", []int32{1}},
		"the activity wins":                 {"task:a timer wait:stop | end:0 wait:next", []int32{1, 2}},
		"the event was early":               {"task:a | raise:go | end:0 timer wait:next", []int32{1}},
		"an early event, then a sleep":      {"task:a | raise:go | end:0 timer", nil},
		"an event that was used long ago":   {"task:a | raise:go | end:0 task:b | end:1 timer wait:next", nil},
		"when_all":                          {"task:a task:b timer | end:0", nil},
		"a timer that was made ahead":       {"timer task:a | end:1 task:b | end:2", nil},
		"a wait that was made ahead":        {"wait:go task:a | end:1 timer", nil},
		"only the latest losers return":     {"wait:a timer | raise:a timer task:a | end:3 task:b | end:4", []int32{1}},
		"a loop with one deadline":          {"timer wait:code | raise:code task:a | end:2 wait:code", nil},
		"a loop with a deadline each time":  {"wait:code timer | raise:code wait:code timer", []int32{1}},
		"a heartbeat":                       {"wait:go timer | end:1 task:a | end:2 timer", nil},
		"a reminder, then the deadline":     {"wait:go timer | end:1 task:a | end:2 day", nil},
		"a sleep after another event":       {"wait:yes wait:no | raise:yes day", []int32{1}},
		"a deadline of several steps":       {"timer task:a | end:1 task:b | end:2 wait:go", nil},
		"a deadline of a fan-out":           {"task:a task:a timer | end:0 task:a", nil},
		"a fan-out wins":                    {"task:a task:a timer | end:0 | end:1 task:b", []int32{2}},
		"a deadline of a polling loop":      {"day timer | end:1 task:a", nil},
		"a deadline, and a lost wait":       {"day wait:go timer | end:2 task:a | end:3", nil},
		"a time-out for each step":          {"timer task:a | end:1 timer task:b", []int32{0}},
		"the event wins over a deadline":    {"timer wait:stop task:a | raise:stop task:undo", []int32{0}},
		"an event that cancels any step":    {"wait:stop task:a | end:1 task:b", nil},
		"retries within a time-out":         {"task:a timer | end:0 retry:0 | end:2 task:a | end:3 retry:3", nil},
		"a child's retries":                 {"child:a timer | end:0 again:0 | end:2 child:a", nil},
		"the retry wins":                    {"task:a timer | end:0 retry:0 | end:2 task:a | end:3 task:a", []int32{1}},
		"the retry loses":                   {"task:a timer | end:0 retry:0 | end:1 wait:next", []int32{2}},
		"a retry in a fan-out":              {"task:a task:a | end:0 retry:0 | end:1 task:b", nil},
		".NET: a race after a wait":         {"| raise:go timer task:a", nil},
		".NET: a race after an early event": {"task:a | raise:go | end:0 wait:go wait:next timer", nil},
		"JavaScript: the event wins":        {"js | raise:go task:a | end:1", []int32{0}},
		"JavaScript: a race after a wait":   {"| raise:go js task:a", nil},
		"JavaScript: the event was early":   {"task:a | raise:go | end:0 js task:b", []int32{1}},
	} {
		var races workflowhistory.Races
		for minute, line := range turns(c.history) {
			e := new(protos.HistoryEvent)
			require.NoError(t, prototext.Unmarshal(fmt.Appendf(nil, "timestamp{seconds:%d} %s", 60*minute, line), e))
			races.Add(e)
		}
		assert.Equal(t, c.lost, slices.Sorted(maps.Keys(races.Lost())), name)
	}
}
