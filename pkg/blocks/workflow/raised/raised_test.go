package raised_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

type event = protos.HistoryEvent

var epoch = time.Unix(1e9, 0)

// parse makes an event of each word. "a1" is a starting event with the name "a" and the data "1". With the suffix "!" it has
// started its instance, and with "." it is an ordinary event. "turn3" has consumed the event at index 3.
func parse(text string) (events []*event) {
	for i, word := range strings.Fields(text) {
		e := &event{EventId: int32(i), Timestamp: timestamppb.New(epoch)}
		name := strings.TrimRight(word, "0123456789!.")
		data := strings.TrimRight(word[len(name):], "!.")
		switch name {
		case "turn":
			e.EventType = &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}
			at, _ := strconv.Atoi(data)
			e = workflowhistory.WithReceipts(e, []workflowhistory.Receipt{{At: at, Fate: workflowhistory.Consumed}})
		case "start":
			e.EventType = &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{}}
		case "task":
			e.EventType = &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{}}
		case "result":
			e.EventType = &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{}}
		case "wait":
			e.EventType = &protos.HistoryEvent_TimerCreated{TimerCreated: &protos.TimerCreatedEvent{
				FireAt: timestamppb.New(time.Date(9999, 6, 1, 0, 0, 0, 0, time.UTC)),
				Origin: &protos.TimerCreatedEvent_ExternalEvent{ExternalEvent: &protos.TimerOriginExternalEvent{Name: "a"}},
			}}
		case "terminate":
			e.EventType = &protos.HistoryEvent_ExecutionTerminated{ExecutionTerminated: &protos.ExecutionTerminatedEvent{}}
		case "COMPLETED", "FAILED", "TERMINATED":
			status := protos.OrchestrationStatus(protos.OrchestrationStatus_value["ORCHESTRATION_STATUS_"+name])
			e.EventType = &protos.HistoryEvent_ExecutionCompleted{ExecutionCompleted: &protos.ExecutionCompletedEvent{WorkflowStatus: status}}
		default:
			e.EventType = &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: name, Input: wrapperspb.String(data)}}
			if strings.HasSuffix(word, "!") {
				e = raised.AsStarter(e)
			} else if !strings.HasSuffix(word, ".") {
				raised.MarkStarting(e, []byte("request"))
			}
		}
		events = append(events, e)
	}
	return events
}

// format returns the words of the raised events and the results.
func format(events []*event) string {
	var words []string
	for _, e := range events {
		word := e.GetEventRaised().GetName() + e.GetEventRaised().GetInput().GetValue()
		switch {
		case e.GetTaskCompleted() != nil:
			words = append(words, "result")
		case raised.MayStart(e):
			words = append(words, word)
		case raised.IsStarter(e):
			words = append(words, word+"!")
		case word != "":
			words = append(words, word+".")
		}
	}
	return strings.Join(words, " ")
}

func execution(history string) raised.Execution {
	x := raised.Execution{History: parse(history), Steps: new(workflowhistory.Steps), HasStarted: history != ""}
	for _, e := range x.History {
		x.Steps.Add(e)
	}
	return x
}

const (
	ten     = "a1 a2 a3 a4 a5 a6 a7 a8 a9 a10"
	backlog = ten + " a11"
	// busy has consumed one event, runs an activity, and buffers two more events.
	busy = "turn start wait turn4 a task turn a a"
)

func TestOffer(t *testing.T) {
	for name, c := range map[string]struct{ history, waiting, want string }{
		"ten events are no backlog":     {busy, ten + " result", ten + " result"},
		"the start comes alone":         {"", "start " + backlog, ""},
		"an open wait":                  {"turn start wait", backlog, "a1"},
		"batches double":                {"turn start wait turn6 a a a wait", backlog, "a1 a2 a3 a4"},
		"a full buffer":                 {busy, backlog, ""},
		"a result before the backlog":   {busy, "result " + backlog, "result"},
		"a result behind the backlog":   {busy, backlog + " result", backlog + " result"},
		"another name":                  {busy, backlog + " b a", backlog + " b"},
		"an ordinary event":             {busy, backlog + " a. a", backlog + " a."},
		"unrecorded waits":              {"turn start turn a a", backlog, "a1 a2 a3"},
		"unrecorded waits, an activity": {"turn start task turn a a", backlog, ""},
	} {
		waiting := parse(c.waiting)
		offer := execution(c.history).Offer(waiting)
		assert.Equal(t, c.want, format(offer.Events()), name)

		var taken []*event
		count, skips := offer.Taken()
		for i, e := range waiting[:count] {
			if skips == nil || !skips(i) {
				taken = append(taken, e)
			}
		}
		assert.Equal(t, c.want, format(taken), name)
	}
}

// leftBy returns the events of backlog, as a history with them passes them on, and then a result.
func leftBy(history string) []*event {
	passed := parse(backlog)
	raised.MarkSurplus(parse(history), passed)
	return append(passed, parse("result")...)
}

func TestAResultOvertakesOnlyWhatAnEarlierExecutionHasLeft(t *testing.T) {
	for earlier, want := range map[string]string{
		"a " + backlog + " result":     "result",
		"a a a " + backlog + " result": "a1 a2 result",
	} {
		assert.Equal(t, want, format(execution(busy).Offer(leftBy(earlier)).Events()), earlier)
	}
}

func TestAReplayConfirmsThatAResultMayOvertake(t *testing.T) {
	for name, c := range map[string]struct {
		code              reader
		suffices, replays bool
	}{
		"an event is carried over": {reader{reads: 1, taken: 1, continues: true}, true, false},
		"none is carried over":     {reader{reads: 1, taken: 99, continues: true}, false, false},
		"the buffer is enough":     {reader{reads: 3, taken: 99}, true, true},
		"a poll reads on":          {reader{reads: 4, taken: 99}, false, true},
	} {
		x := execution(busy)
		offer := x.Offer(leftBy(backlog + " result"))
		require.True(t, offer.Overtakes())
		suffices, err := offer.Suffices(c.code.turn(x.History, append(parse("turn"), offer.Events()...)), c.code.run)
		require.NoError(t, err)
		assert.Equal(t, c.suffices, suffices, name)
		assert.Equal(t, c.replays, c.code.runs > 0, name)
	}
}

func TestOvertakenEventsReturnToTheirPlaces(t *testing.T) {
	x := execution(busy)
	waiting := leftBy(backlog)
	for _, later := range []string{"a12 result a13", ""} {
		offer := x.Offer(waiting)
		require.False(t, offer.MustRestore())
		x.History = append(x.History, offer.WithPositions(x.History, offer.Events())...)
		waiting = append(slices.DeleteFunc(waiting, raised.IsSuccess), parse(later)...)
	}
	waiting = append(waiting, parse("b")...)
	offer := x.Offer(waiting)
	require.True(t, offer.MustRestore())
	restored := offer.Restored(x.History)
	assert.Equal(t, "a a a "+backlog+" result a12 result", format(restored))

	for name, c := range map[string]struct{ history, waiting []*event }{
		"restored":                      {restored, waiting[offer.Overtaken():]},
		"after an older sidecar's turn": {slices.Concat(x.History, parse("turn result")), waiting},
		"in a rerun":                    {x.History, parse(backlog + " " + backlog)},
	} {
		x.History = c.history
		assert.Zero(t, x.Offer(c.waiting).Overtaken(), name)
	}
}

func TestLeftovers(t *testing.T) {
	for history, want := range map[string]struct{ passed, kept, dropped, inRerun, missing string }{
		"turn2 start a1! a2 COMPLETED":           {passed: "a2", inRerun: "a1.", missing: "a1!"},
		"turn start a1! a2 COMPLETED":            {passed: "a2", dropped: "a1!", inRerun: "a1.", missing: "a1!"},
		"turn start a1! a2 FAILED":               {passed: "a2", inRerun: "a1.", missing: "a1!"},
		"turn3 start a1! a2 a3 FAILED":           {passed: "a3", inRerun: "a1. a2.", missing: "a1! a2!"},
		"turn2 start a1 a2 terminate TERMINATED": {dropped: "a2", inRerun: "a1. a2."},
		"turn3 start a1 b1 COMPLETED":            {kept: "a1", inRerun: "a1. b1."},
		"turn start wait turn5 b1 a1 COMPLETED":  {passed: "b1", inRerun: "a1."},
	} {
		events := parse(history)
		left := raised.LeftoversOf(events)
		assert.Equal(t, want.passed, format(left.Passed), history)
		assert.Equal(t, want.kept, format(left.Kept), history)
		assert.Equal(t, want.dropped, format(left.Dropped), history)
		assert.Equal(t, want.inRerun, format(raised.ForRerun(events)), history)
		assert.Equal(t, want.missing, format(raised.MissingInRerun(events, nil)), history)
	}
}

func TestCarriedEventsGetTheirOrderAndMarksBack(t *testing.T) {
	for carried, want := range map[string]string{"a2. a3. b1.": "a2 b1. a3", "a3. a1.": "a1! a3", "c1.": "c1.", "": ""} {
		events := parse(carried)
		raised.RestoreCarried(nil, events, &protos.WorkflowRequest{PastEvents: parse("turn start a1! a2 b1. a3")})
		assert.Equal(t, want, format(events))
	}
}

// reader is a workflow that reads so many events, and continues as new with them as its input. It carries over all but the
// first taken ones.
type reader struct {
	reads, taken, runs int
	// continues gives its response the status of continue-as-new.
	continues bool
}

func (r *reader) run(past, events []*event) (*protos.WorkflowResponse, error) {
	r.runs++
	all := slices.DeleteFunc(slices.Concat(past, events), func(e *event) bool { return e.GetEventRaised() == nil })
	end := &protos.CompleteWorkflowAction{Result: wrapperspb.String(format(all[:min(r.reads, len(all))])), CarryoverEvents: all[min(r.taken, len(all)):]}
	if r.continues {
		end.WorkflowStatus = protos.OrchestrationStatus_ORCHESTRATION_STATUS_CONTINUED_AS_NEW
	}
	return &protos.WorkflowResponse{Actions: []*protos.WorkflowAction{{WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: end}}}}, nil
}

func (r *reader) turn(past, events []*event) raised.Turn {
	response, _ := r.run(past, events)
	r.runs = 0
	return raised.Turn{Request: &protos.WorkflowRequest{PastEvents: past, NewEvents: events}, Response: response}
}

func TestWhatContinueAsNewDiscards(t *testing.T) {
	for name, c := range map[string]struct {
		code              reader
		readsAll, replays bool
		want              string
	}{
		"all are carried over": {},
		"all are read":         {code: reader{reads: 3, taken: 3}, replays: true},
		"one is read":          {code: reader{reads: 1, taken: 3}, replays: true, want: "a1 a2"},
		"one is read, the others are carried over": {code: reader{reads: 1, taken: 1}, replays: true},
		"an abandoned wait has taken one":          {code: reader{taken: 1}, replays: true, want: "a1"},
		"readsAllEvents":                           {code: reader{taken: 3}, readsAll: true},
	} {
		past, events := parse("turn start task turn a1 a1 a2"), parse("turn result")
		turn := c.code.turn(past, events)
		turn.ReadsAll = c.readsAll
		receipts, err := turn.Receipts(c.code.run)
		require.NoError(t, err)
		events[0] = workflowhistory.WithReceipts(events[0], receipts)
		carried := turn.Response.GetActions()[0].GetCompleteWorkflow().GetCarryoverEvents()
		assert.Equal(t, c.want, format(raised.NotCarried(slices.Concat(past, events), carried)), name)
		assert.Equal(t, c.replays, c.code.runs > 0, name)
	}
}

func TestBackpressure(t *testing.T) {
	const working = "turn start task turn a a a a a a"
	size := proto.Size(parse("turn a")[1])
	for name, c := range map[string]struct {
		history, event string
		// free and waiting count events.
		free, waiting int
		after         time.Duration
		want          bool
	}{
		"below half":             {history: working, event: "a", free: 9, want: true},
		"beyond half":            {history: working, event: "a", free: 4},
		"after the throttle":     {history: working, event: "a", free: 4, after: time.Hour, want: true},
		"in the reserve":         {history: working, event: "a", free: 1, after: time.Hour},
		"another name":           {history: working, event: "b", free: 1, want: true},
		"before a turn":          {history: working, event: "b", free: 4, waiting: 1},
		"too many wait":          {history: working, event: "a", free: 1e6, waiting: 10_000},
		"an awaited event":       {history: working + " wait", event: "a", want: true},
		"nothing else can occur": {history: "turn start turn a a", event: "a", want: true},
		"a step has followed":    {history: working + " turn a task", event: "a", want: true},
	} {
		p := raised.Pressure{Execution: execution(c.history), Unconsumed: new(raised.Unconsumed), Free: c.free * size, HoldsBack: func() bool { return false }}
		for _, e := range p.History {
			p.Unconsumed.Add(e, size, false)
		}
		e := parse(c.event)[0]
		for range c.waiting {
			p.Waiting.Add(e)
		}
		assert.Equal(t, c.want, p.Admits(e, epoch.Add(c.after)), name)
	}
}
