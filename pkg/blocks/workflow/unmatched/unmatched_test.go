package unmatched_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/unmatched"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

const (
	turn, start = `workflowStarted{}`, `executionStarted{name:"bill"}`
	task, done  = `eventId:0 taskScheduled{name:"a"}`, `taskCompleted{taskScheduledId:0}`
	nextTask    = `eventId:2 taskScheduled{name:"b"}`
	timer       = `eventId:1 timerCreated{}`
	wait        = `eventId:1 timerCreated{externalEvent{name:"payment"}}`
	right       = `eventRaised{name:"Payment"}`
	typo, other = `eventRaised{name:"paymnet"}`, `eventRaised{name:"paid"}`
)

func events(t *testing.T, texts ...string) (all []*protos.HistoryEvent) {
	t.Helper()
	for _, text := range texts {
		e := new(protos.HistoryEvent)
		require.NoError(t, prototext.Unmarshal([]byte(text), e))
		all = append(all, e)
	}
	return all
}

func watch(history *[]*protos.HistoryEvent) *unmatched.Watcher {
	return unmatched.New(func(context.Context, string) (*record.Instance, error) {
		if *history == nil {
			return nil, record.ErrNotFound
		}
		return &record.Instance{History: *history}, nil
	})
}

func TestUnconsumedEvents(t *testing.T) {
	for name, c := range map[string]struct {
		history []string
		// note is a part of the explanation, or "" if that has no event. listed says that the event is a symptom.
		note   string
		listed bool
	}{
		"it ends a recorded wait":        {history: []string{wait, turn, right}},
		"it makes the workflow go on":    {history: []string{timer, turn, right, nextTask}},
		"it starts a timer":              {history: []string{turn, right, timer}},
		"it ends the workflow":           {history: []string{turn, right, `executionCompleted{workflowStatus:ORCHESTRATION_STATUS_COMPLETED}`}},
		"it is early, and tasks follow":  {history: []string{task, turn, right, turn, done, nextTask}},
		"it is early, and a task runs":   {history: []string{task, turn, right}, note: "no step since"},
		"it is early, and timers follow": {history: []string{task, turn, right, turn, done, timer}, note: "only timers"},
		"no wait is recorded":            {history: []string{turn, other}, note: "no step since", listed: true},
		"another wait is recorded":       {history: []string{wait, turn, other}, note: "no step since", listed: true},
		"it is early and misspelled":     {history: []string{task, turn, typo, turn, done, wait}, note: "did you mean payment?", listed: true},
		"the right one comes with it":    {history: []string{wait, turn, typo, right, nextTask}, note: "did you mean payment?", listed: true},
		"the instance is suspended":      {history: []string{turn, other, turn, `executionSuspended{}`}, note: "no step since"},
	} {
		t.Run(name, func(t *testing.T) {
			history := events(t, slices.Concat([]string{turn, start}, c.history)...)
			if explained := unmatched.Explain(history); c.note == "" {
				assert.Empty(t, explained)
			} else if assert.Len(t, explained, 1) {
				assert.Contains(t, explained[0].Note, c.note)
			}
			synctest.Test(t, func(t *testing.T) {
				w := watch(&history)
				w.Turn(&protos.WorkflowRequest{InstanceId: "a", NewEvents: history}, new(protos.WorkflowResponse))
				assert.Empty(t, w.Events(t.Context()), "it has only just arrived")
				time.Sleep(symptom.Patience)
				assert.Equal(t, c.listed, len(w.Events(t.Context())) == 1)
				history = nil
				time.Sleep(symptom.Patience)
				assert.Empty(t, w.Events(t.Context()), "the instance was purged")
			})
		})
	}
}

func TestANameThatAWorkflowHasReactedToIsNoSymptom(t *testing.T) {
	for name, res := range map[string]*protos.WorkflowResponse{
		"with a step":            {Actions: []*protos.WorkflowAction{{}}},
		"with its custom status": {CustomStatus: wrapperspb.String("1 item")},
	} {
		synctest.Test(t, func(t *testing.T) {
			history := events(t, turn, start, turn, other)
			w := watch(&history)
			w.Turn(&protos.WorkflowRequest{InstanceId: "a", NewEvents: history[2:]}, new(protos.WorkflowResponse))
			time.Sleep(symptom.Patience)
			require.Len(t, w.Events(t.Context()), 1)
			w.Turn(&protos.WorkflowRequest{InstanceId: "b", NewEvents: history[2:]}, res)
			time.Sleep(symptom.Patience)
			assert.Empty(t, w.Events(t.Context()), name)
		})
	}
}

func TestOnlyANameThatNoWorkerWasGivenIsMisspelled(t *testing.T) {
	var names unmatched.Names
	names.Add("charge", false)
	assert.Empty(t, names.Meant("charges"), "a failure does not show that the name is registered")
	names.Add("charge", true)
	assert.Equal(t, "charge", names.Meant("charges"))
	names.Add("charges", false)
	assert.Empty(t, names.Meant("charges"))
}

func TestTheNextEventsOfABacklogAreNotSuspect(t *testing.T) {
	history := events(t, turn, start, turn, right, task, turn, right, right, other)
	all := unmatched.Explain(history)
	require.Len(t, all, 2)
	want := slices.Clone(all[1:])
	assert.Equal(t, want, unmatched.NeverConsumed(all, history))
}

func TestAnUnconsumedEventIsFoundAgainAfterARestart(t *testing.T) {
	status := wrapperspb.String("waiting")
	for name, c := range map[string]struct {
		history, ofAnother []string
		status             *wrapperspb.StringValue
		listed             bool
	}{
		"no wait is recorded":                   {history: []string{turn, other}, listed: true},
		"another wait is recorded":              {history: []string{wait, turn, other}, status: status, listed: true},
		"the custom status may be the reaction": {history: []string{turn, other}, status: status},
		"another instance has reacted to it":    {history: []string{turn, other}, ofAnother: []string{turn, other, task}},
		"another instance waits for it":         {history: []string{turn, right}, ofAnother: []string{wait}},
	} {
		synctest.Test(t, func(t *testing.T) {
			stored := map[string]*record.Instance{
				"a": {History: events(t, slices.Concat([]string{turn, start}, c.history)...), CustomStatus: c.status},
				"b": {History: events(t, slices.Concat([]string{turn, start}, c.ofAnother)...)},
			}
			loads := 0
			w := unmatched.New(func(_ context.Context, id string) (*record.Instance, error) {
				loads++
				return stored[id], nil
			})
			for range 2 {
				w.SetRunning([]string{"a", "b"})
				w.Recall(t.Context())
			}
			assert.Equal(t, 2, loads, "each instance is read once")
			assert.Equal(t, c.listed, len(w.Events(t.Context())) == 1, name)
		})
	}
}
