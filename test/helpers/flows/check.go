package flows

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
)

// Check returns what is wrong with the history of an instance that has ended. The history must have one start, one
// end, all that the plan begins, and each result once. The output must be the sum of exactly these results. Check
// calls history for the instance and for each child.
func Check(id string, plan Plan, history func(id string) ([]*protos.HistoryEvent, error)) (Result, error) {
	events, err := history(id)
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", id, err)
	}
	a := audit{history: history, open: make(map[int32]begun), ids: make(map[int32]bool), raised: make(map[string]bool), awaited: make(map[string]bool)}
	want := counts{starts: 1, ends: 1}
	for _, s := range plan.afterAnew() {
		want.activities += s.Chain + s.FanOut
		want.children += len(s.Children)
		if s.Timer > 0 {
			want.timers++
		}
		if s.Event != "" {
			a.awaited[s.Event] = true
		}
	}
	for i, e := range events {
		if err := a.read(e); err != nil {
			return Result{}, fmt.Errorf("%s: event %d of %d (%v): %w", id, i, len(events), e, err)
		}
	}
	for eventID, b := range a.open {
		if b.kind != timeLimit {
			return Result{}, fmt.Errorf("%s: the %s %d has no result", id, b.kind, eventID)
		}
	}
	switch {
	case a.counts != want:
		err = fmt.Errorf("the history has %+v, not %+v", a.counts, want)
	case len(a.awaited) > 0:
		err = fmt.Errorf("the history lacks the events %v", a.awaited)
	case a.output != a.sum:
		err = fmt.Errorf("the output is %+v, but the results in the history make %+v", a.output, a.sum)
	case a.output.Value != plan.Value():
		err = fmt.Errorf("the output has the value %d, not %d", a.output.Value, plan.Value())
	default:
		return a.output, nil
	}
	return Result{}, fmt.Errorf("%s: %w", id, err)
}

type counts struct{ starts, ends, activities, timers, children int }

// The kinds of what a workflow begins. The time limit of a wait for an event must not fire.
const activity, timer, timeLimit, child = "activity", "timer", "time limit", "child"

// begun waits for its result.
type begun struct {
	kind  string
	event *protos.HistoryEvent
}

// audit is what a history has shown so far.
type audit struct {
	counts
	history func(id string) ([]*protos.HistoryEvent, error)
	open    map[int32]begun
	ids     map[int32]bool
	// raised has the name and data of each event from outside, and awaited the names that are still to come.
	raised, awaited map[string]bool
	sum, output     Result
}

func (a *audit) read(e *protos.HistoryEvent) error {
	switch event := e.GetEventType().(type) {
	case *protos.HistoryEvent_WorkflowStarted, *protos.HistoryEvent_WorkflowCompleted: // they enclose a turn
		return nil
	case *protos.HistoryEvent_ExecutionStarted:
		a.starts++
		return nil
	case *protos.HistoryEvent_ExecutionCompleted:
		a.ends++
		if status := event.ExecutionCompleted.GetWorkflowStatus(); status != protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED {
			return fmt.Errorf("the status is %s", status)
		}
		return json.Unmarshal([]byte(event.ExecutionCompleted.GetResult().GetValue()), &a.output)
	case *protos.HistoryEvent_TaskScheduled:
		a.activities++
		return a.begin(activity, e)
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		a.children++
		return a.begin(child, e)
	case *protos.HistoryEvent_TimerCreated:
		if event.TimerCreated.GetExternalEvent() != nil {
			return a.begin(timeLimit, e)
		}
		a.timers++
		return a.begin(timer, e)
	case *protos.HistoryEvent_TaskCompleted:
		return a.activityEnds(event.TaskCompleted)
	case *protos.HistoryEvent_ChildWorkflowInstanceCompleted:
		return a.childEnds(event.ChildWorkflowInstanceCompleted)
	case *protos.HistoryEvent_TimerFired:
		_, err := a.end(timer, event.TimerFired.GetTimerId())
		return err
	case *protos.HistoryEvent_EventRaised:
		return a.eventArrives(event.EventRaised)
	}
	return errors.New("no plan leads to such an event")
}

func (a *audit) begin(kind string, e *protos.HistoryEvent) error {
	if a.ids[e.GetEventId()] {
		return errors.New("its id is used twice")
	}
	a.ids[e.GetEventId()], a.open[e.GetEventId()] = true, begun{kind, e}
	return nil
}

func (a *audit) end(kind string, id int32) (*protos.HistoryEvent, error) {
	b := a.open[id]
	if b.kind != kind {
		return nil, fmt.Errorf("no %s %d waits for a result", kind, id)
	}
	delete(a.open, id)
	return b.event, nil
}

func (a *audit) activityEnds(e *protos.TaskCompletedEvent) error {
	scheduled, err := a.end(activity, e.GetTaskScheduledId())
	if err != nil {
		return err
	}
	var j job
	if err := json.Unmarshal([]byte(scheduled.GetTaskScheduled().GetInput().GetValue()), &j); err != nil {
		return err
	}
	r, err := a.receive(e.GetResult().GetValue())
	if err == nil && r.Value != j.Value {
		return fmt.Errorf("it is not the result for the input %d", j.Value)
	}
	return err
}

func (a *audit) childEnds(e *protos.ChildWorkflowInstanceCompletedEvent) error {
	begin, err := a.end(child, e.GetTaskScheduledId())
	if err != nil {
		return err
	}
	created := begin.GetChildWorkflowInstanceCreated()
	var plan Plan
	if err := json.Unmarshal([]byte(created.GetInput().GetValue()), &plan); err != nil {
		return err
	}
	output, err := Check(created.GetInstanceId(), plan, a.history)
	if err != nil {
		return err
	}
	r, err := a.receive(e.GetResult().GetValue())
	if err == nil && r != output {
		return fmt.Errorf("the child's own history ends with %+v", output)
	}
	return err
}

// eventArrives accepts a name again with other data: a client repeats a call whose response it has not got.
func (a *audit) eventArrives(e *protos.EventRaisedEvent) error {
	key := e.GetName() + " " + e.GetInput().GetValue()
	if a.raised[key] {
		return errors.New("it is recorded twice")
	}
	a.raised[key] = true
	if !a.awaited[e.GetName()] {
		return nil
	}
	delete(a.awaited, e.GetName())
	_, err := a.receive(e.GetInput().GetValue())
	return err
}

func (a *audit) receive(text string) (r Result, err error) {
	err = json.Unmarshal([]byte(text), &r)
	a.sum.add(r)
	return r, err
}
