package replay_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend"
	"github.com/dapr/durabletask-go/backend/runtimestate"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

type event = protos.HistoryEvent

const (
	turn  = `workflowStarted {}`
	start = `executionStarted {name: "order"}`
	never = `fireAt {seconds: 253402300799 nanos: 999999999}`
)

func events(t *testing.T, lines ...string) []*event {
	t.Helper()
	all := make([]*event, len(lines))
	for i, line := range lines {
		all[i] = new(event)
		require.NoError(t, prototext.Unmarshal([]byte(line), all[i]))
	}
	return all
}

func respond(t *testing.T, text string) *protos.WorkflowResponse {
	t.Helper()
	res := new(protos.WorkflowResponse)
	require.NoError(t, prototext.Unmarshal([]byte(text), res))
	return res
}

func describe(m *replay.Mismatch) string {
	if m == nil {
		return ""
	}
	return m.String()
}

// code returns a worker of the SDK for Go whose workflow follows a plan. A plain word is an activity, and "a+b" are two
// at once. "p?a:b" runs a with the patch p, and b without it. "a@bank/1" runs a in the app bank, with the input 1.
func code(t *testing.T, plan string) backend.Executor {
	t.Helper()
	begin := func(ctx *task.WorkflowContext, word string) task.Task {
		word, input, _ := strings.Cut(word, "/")
		word, app, _ := strings.Cut(word, "@")
		switch kind, name, _ := strings.Cut(word, "="); kind {
		case "child":
			return ctx.CallChildWorkflow(name, task.WithRawChildWorkflowInput(wrapperspb.String(input)))
		case "sleep":
			return ctx.CreateTimer(time.Duration(len(word)) * time.Hour)
		case "wait":
			return ctx.WaitForSingleEvent(name, -1)
		}
		if app != "" {
			return ctx.CallActivity(word, task.WithRawActivityInput(wrapperspb.String(input)), task.WithActivityAppID(app))
		}
		return ctx.CallActivity(word, task.WithRawActivityInput(wrapperspb.String(input)))
	}
	r := task.NewTaskRegistry()
	require.NoError(t, r.AddWorkflowN("order", func(ctx *task.WorkflowContext) (any, error) {
		for word := range strings.FieldsSeq(plan) {
			if patch, branches, ok := strings.Cut(word, "?"); ok {
				with, without, _ := strings.Cut(branches, ":")
				if word = without; ctx.IsPatched(patch) {
					word = with
				}
			}
			if word == "throw" {
				return nil, errors.New("no stock\nat line 7")
			}
			var tasks []task.Task
			for part := range strings.FieldsFuncSeq(word, func(r rune) bool { return r == '+' }) {
				tasks = append(tasks, begin(ctx, part))
			}
			for _, one := range tasks {
				if err := one.Await(nil); err != nil {
					return nil, fmt.Errorf("%s: %w", word, err)
				}
			}
		}
		return "done", nil
	}))
	return task.NewTaskExecutor(r)
}

func ask(t *testing.T, worker backend.Executor, past, news []*event) *protos.WorkflowResponse {
	t.Helper()
	res, err := worker.ExecuteWorkflow(t.Context(), "id", past, news, backend.ExecuteOptions{})
	require.NoError(t, err)
	return res
}

// record runs a plan until it ends, or for a number of turns. Each turn after the first brings one result.
func record(t *testing.T, plan string, turns int) (history []*event) {
	t.Helper()
	worker, waiting := code(t, plan), []string{start}
	for ; turns > 0 && len(waiting) > 0; turns-- {
		news := events(t, turn, waiting[0])
		waiting = waiting[1:]
		res := ask(t, worker, history, news)
		news[0].GetWorkflowStarted().Version = res.GetVersion()
		slices.SortFunc(res.GetActions(), func(a, b *protos.WorkflowAction) int { return int(a.GetId() - b.GetId()) })
		state := &protos.WorkflowRuntimeState{StartEvent: &protos.ExecutionStartedEvent{}}
		_, err := runtimestate.NewApplier("shop", "").Actions(state, nil, res.GetActions(), nil, nil)
		require.NoError(t, err)
		history = slices.Concat(history, news, state.GetNewEvents())
		for _, e := range state.GetNewEvents() {
			switch id := e.GetEventId(); {
			case workflowhistory.Endless(e):
				waiting = append(waiting, fmt.Sprintf(`eventRaised {name: %q}`, e.GetTimerCreated().GetName()))
			case e.GetTimerCreated() != nil:
				waiting = append(waiting, fmt.Sprintf(`timerFired {timerId: %d}`, id))
			case e.GetTaskScheduled() != nil:
				waiting = append(waiting, fmt.Sprintf(`taskCompleted {taskScheduledId: %d}`, id))
			case e.GetChildWorkflowInstanceCreated() != nil:
				waiting = append(waiting, fmt.Sprintf(`childWorkflowInstanceCompleted {taskScheduledId: %d}`, id))
			}
		}
	}
	return history
}

func check(t *testing.T, history []*event, plan string) *replay.Mismatch {
	t.Helper()
	worker := code(t, plan)
	for _, c := range replay.Checkpoints(history) {
		if m := c.Compare(ask(t, worker, c.Past, c.New)); m != nil {
			return m
		}
	}
	return nil
}

func TestChangedCode(t *testing.T) {
	const all = 100
	for name, c := range map[string]struct {
		old       string
		turns     int
		now, want string
	}{
		"reordered":               {"a b c", 3, "a c b", "step 2 of order was b, and is now c"},
		"renamed":                 {"a b", 2, "a x", "step 2 of order was b, and is now x"},
		"last step removed":       {"a b", 2, "a", "step 2 of order was b, and is now the end of the workflow"},
		"changed ahead":           {"a b c", 2, "a b x y", ""},
		"appended":                {"a b", all, "a b c", ""},
		"finished":                {"a b", all, "b a", "step 1 of order was a, and is now b"},
		"made parallel":           {"a b c", 3, "a+b c", ""},
		"made sequential":         {"a+b c", 1, "a b c", "step 2 of order was b, and is now missing"},
		"child":                   {"child=pay", 1, "child=ship", "step 1 of order was the child workflow pay, and is now the child workflow ship"},
		"activity becomes child":  {"pay", 1, "child=pay", "step 1 of order was pay, and is now the child workflow pay"},
		"longer timer":            {"sleep a", 2, "sleep=longer a", ""},
		"timer removed":           {"sleep a", 2, "a", "step 1 of order was a timer, and is now a"},
		"event renamed":           {"wait=ok", 1, "wait=yes", "step 1 of order was a wait for the event ok, and is now a wait for the event yes"},
		"event in other case":     {"wait=ok a", 2, "wait=OK a", ""},
		"step before a wait":      {"wait=ok", 1, "a wait=ok", "step 1 of order was a wait for the event ok, and is now a"},
		"patched":                 {"a b c", 3, "a p?x:b c", ""},
		"patched at the start":    {"a", 1, "p?x: a", ""},
		"patch kept":              {"a p?x:b c", 3, "a p?x:b q?y:c", ""},
		"patch removed":           {"a p?x:b c", 3, "a x c", "the patches of order have changed: the history has [p], and the code asks for []"},
		"throws":                  {"a b", 2, "a throw", "order fails on its recorded history: no stock"},
		"throws in place of end":  {"a", all, "a throw", "order fails on its recorded history: no stock"},
		"has thrown before":       {"a throw", all, "a throw", ""},
		"has thrown, and changed": {"a throw", all, "b throw", "step 1 of order was a, and is now b"},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, c.want, describe(check(t, record(t, c.old, c.turns), c.now)))
		})
	}
}

func TestOpenSteps(t *testing.T) {
	history := record(t, "a b", 2)
	assert.False(t, check(t, history, "x b").Open)
	assert.True(t, check(t, history, "a x").Open)
}

func TestUnusualHistories(t *testing.T) {
	const a, b, aDone = `eventId: 0 taskScheduled {name: "a"}`, `eventId: 1 taskScheduled {name: "b"}`, `taskCompleted {taskScheduledId: 0}`
	for name, c := range map[string]struct {
		history    []string
		fit, unfit string
	}{
		"suspended":          {[]string{turn, start, a, turn, `executionSuspended {}`}, "a", "b"},
		"suspended by Dapr":  {[]string{turn, start, a, turn, `executionSuspended {}`, turn, aDone, turn, `executionResumed {}`, b}, "a b", "a c"},
		"step in suspension": {[]string{turn, start, a, turn, aDone, `executionSuspended {}`, b, turn, `executionResumed {}`}, "a b", "a sleep"},
		"stalled":            {[]string{turn, start, a, `executionStalled {}`}, "a", "b"},
		"terminated":         {[]string{turn, start, a, turn, aDone, `executionTerminated {}`, `executionCompleted {workflowStatus: ORCHESTRATION_STATUS_TERMINATED}`}, "a throw", "b"},
		"order of a map":     {[]string{turn, start, b, a}, "a+b", "b+a"},
		"wait without timer": {[]string{turn, start, turn, `eventRaised {name: "ok"}`, a, b}, "wait=ok a+b", "wait=ok b+a"},
		"child in a rerun":   {[]string{turn, start, `workflowStarted {version {patches: "p"}}`, `childWorkflowInstanceCreated {name: "c"}`, `childWorkflowInstanceCompleted {}`, b}, "child=c p?b:x", "child=c b"},
	} {
		t.Run(name, func(t *testing.T) {
			history := events(t, c.history...)
			assert.Nil(t, check(t, history, c.fit))
			assert.NotNil(t, check(t, history, c.unfit))
		})
	}
	assert.Empty(t, replay.Checkpoints(nil))
	assert.Empty(t, replay.Checkpoints(events(t, `executionStalled {}`)))
	assert.Empty(t, replay.Checkpoints(events(t, `executionCompleted {workflowStatus: ORCHESTRATION_STATUS_FAILED}`)))
}

// Code fits its own histories, also with a patch. If a step is replaced, just the histories that have it do not fit.
func TestRandomPlans(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		words := make([]string, 1+r.IntN(8))
		for i := range words {
			words[i] = strings.ReplaceAll([]string{"a#", "a#+b#", "child=c#", "sleep", "wait=e#", "a#+sleep+child=c#"}[r.IntN(6)], "#", fmt.Sprint(i))
		}
		plan, at := strings.Join(words, " "), r.IntN(len(words))
		with := func(word string) string {
			return strings.Join(slices.Replace(slices.Clone(words), at, at+1, word), " ")
		}
		turns := 1 + r.IntN(12)
		history := record(t, plan, turns)
		require.Nil(t, check(t, history, plan), plan)
		require.Nil(t, check(t, history, with("p?x:"+words[at])), plan)

		before := at + strings.Count(strings.Join(words[:at], " "), "+")
		if m := check(t, history, with("x")); turns <= before {
			require.Nil(t, m, plan)
		} else {
			require.NotNil(t, m, plan)
			require.Equal(t, before+1, m.Position, plan)
			require.Equal(t, replay.Step{Kind: replay.Activity, Name: "x"}, m.Now, plan)
		}
	}
}

func TestDiagnoseTheSDKForGo(t *testing.T) {
	past, news := record(t, "a b", 2), events(t, turn, `taskCompleted {taskScheduledId: 1}`)
	for plan, want := range map[string]string{
		"a b":       "",
		"a b throw": "",
		"b a":       "", // it compares no names
		"a sleep":   "step 2 of order was b, and is now a timer",
		"a":         "step 2 of order was b, and is now the end of the workflow",
		"a throw":   "step 2 of order was b, and is now missing or different",
	} {
		assert.Equal(t, want, describe(replay.Diagnose(past, news, ask(t, code(t, plan), past, news))), plan)
	}
	empty := task.NewTaskExecutor(task.NewTaskRegistry())
	assert.Equal(t, "the workflow order is not registered", describe(replay.Diagnose(past, news, ask(t, empty, past, news))))
	news = events(t, `workflowStarted {version {name: "v1"}}`, start)
	assert.Equal(t, "the version v1 of order is not registered", describe(replay.Diagnose(nil, news, ask(t, empty, nil, news))))
}

func TestDiagnoseOtherSDKs(t *testing.T) {
	const ofChild = "A previous execution called call_activity with ID=2, but the current execution doesn't have this action"
	past := events(t, turn, start, `eventId: 1 taskScheduled {name: "charge"}`, `eventId: 2 childWorkflowInstanceCreated {name: "ship"}`, `eventId: 3 timerCreated {`+never+`}`)
	news := events(t, turn, fmt.Sprintf(`childWorkflowInstanceFailed {taskScheduledId: 2 failureDetails {errorMessage: %q}}`, ofChild))
	fails := func(message string) string {
		return fmt.Sprintf(`actions {id: 9 completeWorkflow {workflowStatus: ORCHESTRATION_STATUS_FAILED failureDetails {errorMessage: %q}}}`, message)
	}
	const stalls = `actions {completeWorkflow {workflowStatus: ORCHESTRATION_STATUS_STALLED `
	for name, c := range map[string]struct{ response, want string }{
		"Python, name": {
			fails("history mismatch: A previous execution called call_activity with name='charge' and sequence number 1, but the current execution is instead trying to call reserve as part of rebuilding"),
			"step 1 of order was charge, and is now reserve",
		},
		"JavaScript, child": {
			fails("A previous execution called callSubOrchestrator with name='send' and sequence number 2, but the current execution is instead trying to call ship as part of rebuilding"),
			"step 2 of order was the child workflow ship, and is now the child workflow send",
		},
		"JavaScript 3.19, name": {
			fails("Failed to restore orchestration state: A previous execution called callActivity with name='charge' and sequence number 1, but the current execution is instead trying to call stock.reserve."),
			"step 1 of order was charge, and is now stock.reserve",
		},
		"JavaScript 3.19, workflow": {fails("Orchestrator 'order' is not registered."), "the workflow order is not registered"},
		"JavaScript, no step":       {fails("A previous execution called callActivity with ID=1 but the current"), "step 1 of order was charge, and is now missing or different"},
		"Java": {
			fails("Non-deterministic orchestrator detected: a history event scheduling an activity task with sequence ID 1 and name 'charge' was replayed"),
			"step 1 of order was charge, and is now missing or different",
		},
		"Java, version":          {stalls + `}}`, "the version of order is not registered"},
		".NET, patch":            {stalls + `details {value: "p is gone"}}}`, "the patches of order have changed: p is gone"},
		".NET, workflow":         {fails("Workflow 'order' is not registered in this app."), "the workflow order is not registered"},
		"number used again":      {`actions {id: 1 scheduleTask {name: "reserve"}}`, "step 1 of order was charge, and is now reserve"},
		"step repeated":          {`actions {id: 1 scheduleTask {name: "charge"}}`, ""},
		"endless timer replaced": {`actions {id: 3 scheduleTask {name: "audit"}}`, ""},
		"own error":              {fails("out of stock"), ""},
		"mismatch of a child":    {fails("Sub-orchestration task #2 failed: " + ofChild), ""},
		"another workflow":       {fails("Orchestrator 'ship' does not exist."), ""},
		"unknown step":           {fails("A previous execution called callActivity with ID=77 but"), ""},
		"response too large":     {stalls + `failureDetails {errorType: "AnswerTooLarge"}}}`, ""},
	} {
		assert.Equal(t, c.want, describe(replay.Diagnose(past, news, respond(t, c.response))), name)
	}
}

func TestJavaScriptNamesALostEventOrDetachedWorkflow(t *testing.T) {
	past := events(t, `executionStarted {name: "order"}`,
		`eventId: 1 eventSent {instanceId: "b" name: "paid"}`, `eventId: 2 detachedWorkflowInstanceCreated {instanceId: "report"}`)
	diagnose := func(message string) *replay.Mismatch {
		failure := fmt.Sprintf(`actions {id: 9 completeWorkflow {workflowStatus: ORCHESTRATION_STATUS_FAILED failureDetails {errorMessage: %q}}}`, message)
		return replay.Diagnose(past, nil, respond(t, failure))
	}
	for message, want := range map[string]int{
		"A previous execution sent event 'paid' with ID=1, but the current execution":                            1,
		"A previous execution scheduled a detached workflow with instanceId='report', but the current execution": 2,
	} {
		m := diagnose(message)
		require.NotNil(t, m, message)
		assert.Equal(t, replay.StepChanged, m.Cause)
		assert.Equal(t, want, m.Position)
	}
	assert.Nil(t, diagnose("A previous execution scheduled a detached workflow with instanceId='other', but the current execution"))
}
