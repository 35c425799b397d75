package replay_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/replay"
)

// compareInputs returns the mismatch of a plan, or else its changes.
func compareInputs(t *testing.T, history []*event, plan string) string {
	t.Helper()
	var (
		comparison replay.Comparison
		last       replay.Checkpoint
		res        *protos.WorkflowResponse
	)
	worker := code(t, plan)
	for _, last = range replay.Checkpoints(history) {
		res = ask(t, worker, last.Past, last.New)
		require.Nil(t, comparison.Add(last, res))
	}
	if m := comparison.Moved(); m != nil {
		return m.String()
	}
	if m := comparison.Lost().Find(res); m != nil {
		return m.String()
	}
	m, err := comparison.Lost().LookAhead(last, res, func(past, news []*event) (*protos.WorkflowResponse, error) { return ask(t, worker, past, news), nil })
	require.NoError(t, err)
	if m != nil {
		return m.String()
	}
	var changes []string
	for _, c := range comparison.Changes() {
		changes = append(changes, fmt.Sprint(c.Position, map[bool]string{true: " stamp ", false: " "}[c.Stamp], c.Difference))
	}
	return strings.Join(changes, "; ")
}

var ids = strings.NewReplacer("U1", "11111111-7dd1-4e5c-9d6b-0c1f2a3b4c5d", "U2", "22222222-7dd1-4e5c-9d6b-0c1f2a3b4c5d", "U3", "33333333-7dd1-4e5c-9d6b-0c1f2a3b4c5d")

func TestChangedInputs(t *testing.T) {
	const (
		all     = 100
		swapped = "step 1 of order (q) now has the recorded input of step 2"
		later   = "step 1 of order (q) has another input, and a later step now has the recorded one"
	)
	for name, c := range map[string]struct {
		old       string
		turns     int
		now, want string
	}{
		"unchanged":                  {"q/1 q/2", all, "q/1 q/2", ""},
		"in sequence":                {"q/1 q/2", all, "q/2 q/1", swapped},
		"in parallel":                {"q/1+q/2", 1, "q/2+q/1", swapped},
		"children":                   {"sleep child=c/1 child=c/2", all, "sleep child=c/2 child=c/1", "step 2 of order (the child workflow c) now has the recorded input of step 3"},
		"shifted":                    {"q/1 q/2", all, "q/2 q/3", swapped},
		"second not begun":           {"q/1 wait=ok a+child=c sleep q/2", 1, "q/2 wait=ok a+child=c sleep q/1", later},
		"second behind a patch":      {"q/1 a b", 1, "q/2 p?x: a q/1", later},
		"second now parallel":        {"q/1 q/2", 1, "q/2+q/1", later},
		"only changed":               {"q/1 q/2", all, "q/3 q/4", "1 1 → 3"},
		"one copies another":         {"q/1 q/2", all, "q/2 q/2", "1 1 → 2"},
		"equal inputs":               {"q/1 q/1 q/1", 2, "q/2 q/1 q/1", "1 1 → 2"},
		"input of another name":      {"a/1 b/2 c/1", 2, "a/3 b/1 c/1", "1 1 → 3; 2 2 → 1"},
		"exchanged between names":    {"debit/1 credit/2", all, "debit/2 credit/1", "step 1 of order (debit) now has the recorded input of step 2"},
		"targets swapped":            {"q@eu/1 q@us/1", all, "q@us/1 q@eu/1", swapped},
		"target changed":             {"q/1", all, "q@bank/1", "1 the target (this app) → bank"},
		"own app as the target":      {"q/1", all, "q@shop/1", ""},
		"swapped, with a new target": {"q/1 q/2", all, "q@bank/2 q@bank/1", swapped},
		"order of keys":              {`q/{"a":1,"b":[{"c":"é","d":2}]}`, all, `q/{"b":[{"d":2,"c":"\u00e9"}],"a":1}`, ""},
		"null and none":              {"q", all, "q/null", ""},
		"large numbers":              {"q/90071992547409921", all, "q/90071992547409922", "1 90071992547409921 → 90071992547409922"},
		"Unix times":                 {"q/1798510000 q/1798510001", all, "q/1798510001 q/1798510002", "1 stamp 1798510000 → 1798510001"},
		"today and tomorrow":         {`q/"2026-01-01" q/"2026-01-02"`, all, `q/"2026-01-02" q/"2026-01-03"`, `1 stamp "2026-01-01" → "2026-01-02"`},
		"dates swapped":              {`q/"2026-01-01" q/"2026-01-02"`, all, `q/"2026-01-02" q/"2026-01-01"`, "step 2 of order (q) now has the recorded input of step 1"},
		"yesterday, a day later":     {`q/"2026-01-01" wait=ok q/"2025-12-31"`, 1, `q/"2026-01-02" wait=ok q/"2026-01-01"`, `1 stamp "2026-01-01" → "2026-01-02"`},
		"a first argument":           {"q wait=ok q", 1, "q/1 wait=ok q", "1 null → 1"},
		"a further field":            {`q/{"a":1} wait=ok q/{"a":1}`, 1, `q/{"a":1,"b":2} wait=ok q/{"a":1}`, `1 {"a":1} → {"a":1,"b":2}`},
		"fields swapped":             {`q/{"a":1} q/{"a":1,"b":2}`, all, `q/{"a":1,"b":2} q/{"a":1}`, swapped},
		"a field moved to later":     {`q/{"a":1} wait=ok q/{"a":2,"b":2}`, 1, `q/{"a":2,"b":2} wait=ok q/{"a":1}`, later},
		"a later step, another UUID": {"q/x-U1 wait=ok q/x-U2", 1, "q/y-U1 wait=ok q/x-U2", "1 x-U1 → y-U1"},
		"new UUIDs":                  {"q/U1 q/U2", 1, "q/U3 q/U2", "1 stamp U1 → U3"},
		"UUIDs swapped":              {"q/U1 q/U2", all, "q/U2 q/U1", swapped},
		"swapped, with new UUIDs":    {"q/EUR-U1 q/USD-U2", all, "q/USD-U3 q/EUR-U3", swapped},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, ids.Replace(c.want), compareInputs(t, record(t, ids.Replace(c.old), c.turns), ids.Replace(c.now)))
		})
	}
}

func TestARerunMayHaveReplacedAnInput(t *testing.T) {
	history := events(t, turn, start, `taskScheduled {name: "q" input {value: "2"} rerunParentInstanceInfo {instanceID: "old"}}`)
	assert.Empty(t, compareInputs(t, history, "q/1 q/2"))
}

// stored returns the reference to a payload in a binary store.
func stored(digit string, size int) string {
	return fmt.Sprintf(`{"$daprRef":{"v":1,"store":"files","key":"p/o/%s","size":%d,"sha256":"%[1]s"}}`, strings.Repeat(digit, 64), size)
}

func TestTheStepsThatARerunHasCopied(t *testing.T) {
	const swapped = "step 1 of order (q) now has the recorded input of step 2"
	// The rerun has the ID o3. It, or an earlier rerun, has repeated each timer and each step that is named again.
	for name, c := range map[string]struct{ old, now, want string }{
		"a derived UUID":             {"q/U1 again", "q/U2 again", ""},
		"from a timer":               {"q/U1 sleep", "q/U2 sleep", ""},
		"children":                   {"child=c/U1 child=again", "child=c/U2 child=again", ""},
		"the instance's ID":          {`q/["a-o1-b-o1","U1"] again`, `q/["a-o3-b-o3","U2"] again`, ""},
		"a rerun of a rerun":         {"q/o1 again q/U1 again", "q/o3 again q/o3 again", ""},
		"in a binary store":          {"q/" + stored("a", 9) + " again", "q/" + stored("b", 8) + " again", ""},
		"a result has the old UUID":  {"q/U1 again", "q/U2 again q/U1", ""},
		"after the copied steps":     {"again q/U1", "again q/U2", "2 stamp U1 → U2"},
		"a time":                     {"q/1798510000 again", "q/1798510001 again", "1 stamp 1798510000 → 1798510001"},
		"another value":              {"q/5-U1 again", "q/7-U2 again", "1 5-U1 → 7-U2"},
		"another text beside the ID": {"q/o1-a again", "q/o3-b again", "1 o1-a → o3-b"},
		"an item less":               {`q/["o1","a"] again`, `q/["o3"] again`, `1 ["o1","a"] → ["o3"]`},
		"another target":             {"q/1 again", "q@bank/1 again", "1 the target (this app) → bank"},
		"swapped":                    {"q/U1 q/U2 again", "q/U2 q/U1 again", swapped},
	} {
		history := record(t, ids.Replace(c.old), 100)
		source := &protos.RerunParentInstanceInfo{InstanceID: "o2"}
		for _, e := range history {
			switch {
			case e.GetExecutionStarted() != nil:
				e.GetExecutionStarted().WorkflowInstance = &protos.WorkflowInstance{InstanceId: "o3"}
			case e.GetTimerCreated() != nil:
				e.GetTimerCreated().RerunParentInstanceInfo = source
			case e.GetTaskScheduled().GetName() == "again":
				e.GetTaskScheduled().RerunParentInstanceInfo = source
			case e.GetChildWorkflowInstanceCreated().GetName() == "again":
				e.GetChildWorkflowInstanceCreated().RerunParentInstanceInfo = source
			}
		}
		assert.Equal(t, ids.Replace(c.want), compareInputs(t, history, ids.Replace(c.now)), name)
	}
}

func TestInputsInABinaryStore(t *testing.T) {
	assert.False(t, changesOf(t, stored("a", 9), stored("b", 9))[0].Stamp, "a hash is no UUID")
	history := record(t, "q/"+stored("a", 8)+" q/"+stored("b", 9), 100)
	assert.Contains(t, compareInputs(t, history, "q/"+stored("b", 9)+" q/"+stored("a", 8)), "now has the recorded input")
	assert.NotContains(t, compareInputs(t, history, "q/"+stored("c", 9)+" q/"+stored("d", 8)), "now has the recorded input", "an equal size is no move")
}

func changesOf(t *testing.T, was, now string) []replay.Change {
	t.Helper()
	history, res := events(t, turn, start, `taskScheduled {name: "q"}`), respond(t, `actions {scheduleTask {name: "q"}}`)
	history[2].GetTaskScheduled().Input, res.GetActions()[0].GetScheduleTask().Input = wrapperspb.String(was), wrapperspb.String(now)
	var comparison replay.Comparison
	require.Nil(t, comparison.Add(replay.Checkpoints(history)[0], res))
	require.Nil(t, comparison.Moved())
	return comparison.Changes()
}

func TestADifferenceShowsWhereLongInputsDiffer(t *testing.T) {
	long := strings.Repeat("é", 10_000)
	shown := "…" + long[:2*20] + "%s" + long[:2*39] + "…"
	assert.Equal(t, fmt.Sprintf(shown+" → "+shown, "a", "b"), changesOf(t, long+"a"+long, long+"b"+long)[0].Difference)
}

func FuzzInputs(f *testing.F) {
	f.Add(`{"b": [1, 2], "a": "<"}`, `{"a":"x"}`)
	f.Add("no JSON \xff", strings.Repeat("long", 100))
	f.Add("", "1 2")
	f.Fuzz(func(t *testing.T, was, now string) {
		for _, c := range changesOf(t, was, now) {
			assert.Less(t, utf8.RuneCountInString(c.Difference), 130)
		}
		if spaced, err := json.MarshalIndent(json.RawMessage(was), "", " "); err == nil && utf8.ValidString(was) {
			assert.Empty(t, changesOf(t, was, string(spaced)))
		}
	})
}
