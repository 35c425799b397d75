package workflowhistory

import (
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
)

// Step is an activity, a timer, a child, a sent event or the start of a detached workflow. The last two have no
// result, so they stay open, with the kind dedup.KindNone.
type Step struct {
	// ID is the id of the event that has begun it.
	ID   int32
	Kind dedup.Kind
	// At is the index of that event, or -1 if the history has only the result.
	At   int
	Done bool
	// Endless says that it is a timer which never fires, and which another step may replace.
	Endless bool
}

// KindOf returns the kind of the step that an event begins.
func KindOf(e *protos.HistoryEvent) (kind dedup.Kind, ok bool) {
	switch e.GetEventType().(type) {
	case *protos.HistoryEvent_TaskScheduled:
		return dedup.KindTask, true
	case *protos.HistoryEvent_TimerCreated:
		return dedup.KindTimer, true
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		return dedup.KindChild, true
	case *protos.HistoryEvent_EventSent, *protos.HistoryEvent_DetachedWorkflowInstanceCreated:
		return dedup.KindNone, true
	}
	return dedup.KindNone, false
}

// never is the year of the timers with which SDKs record a wait without a time-out.
const never = 9999

// Endless reports whether an event creates a timer that never fires. If changed code adds a step before its wait, the
// Python SDK gives the timer's number to that step, which replaces the timer.
func Endless(e *protos.HistoryEvent) bool {
	return e.GetTimerCreated() != nil && e.GetTimerCreated().GetFireAt().AsTime().Year() >= never
}

// Steps has the steps of a history. The zero value is that of an empty history. It is not safe for concurrent use.
type Steps struct {
	byID map[int32]Step
	// timeouts has the ids of the timers of waits for events, the oldest first, by the event's name in upper case.
	timeouts map[string][]int32
	length   int
	nextID   int32
}

// Add takes the next event. It returns the open timer that the event cancels, if there is one: the time-out of the wait
// that a raised event ends, or an endless timer that a step replaces.
func (s *Steps) Add(e *protos.HistoryEvent) (cancelled Step, ok bool) {
	if s.byID == nil {
		s.byID, s.timeouts = make(map[int32]Step), make(map[string][]int32)
	}
	if kind, begins := KindOf(e); begins {
		cancelled, ok = s.begin(kind, e)
	} else if kind, id, isResult := dedup.Of(e); isResult {
		s.finish(kind, id)
	} else if id, endsWait := s.TimeoutOf(e, nil); endsWait {
		cancelled, ok = s.byID[id], true
		s.finish(dedup.KindTimer, id)
	}
	s.length++
	return cancelled, ok
}

func (s *Steps) begin(kind dedup.Kind, e *protos.HistoryEvent) (replaced Step, ok bool) {
	id := e.GetEventId()
	old := s.byID[id]
	if old.Endless {
		for name, ids := range s.timeouts {
			s.timeouts[name] = slices.DeleteFunc(ids, func(other int32) bool { return other == id })
		}
	}
	s.byID[id] = Step{ID: id, Kind: kind, At: s.length, Done: old.Done && !old.Endless, Endless: Endless(e)}
	s.nextID = max(s.nextID, id+1)
	if wait := e.GetTimerCreated().GetExternalEvent(); wait != nil {
		name := strings.ToUpper(wait.GetName())
		s.timeouts[name] = append(s.timeouts[name], id)
	}
	return old, old.Endless && !old.Done
}

func (s *Steps) finish(kind dedup.Kind, id int32) {
	step, ok := s.byID[id]
	if !ok {
		step = Step{ID: id, Kind: kind, At: -1}
	}
	step.Done = true
	s.byID[id] = step
}

// TimeoutOf returns the timer that a raised event would cancel: that of the oldest open wait for its name, whose case
// does not matter. It passes over the timers in skip, which may be nil.
func (s *Steps) TimeoutOf(e *protos.HistoryEvent, skip map[int32]bool) (id int32, ok bool) {
	raised := e.GetEventRaised()
	if raised == nil {
		return 0, false
	}
	name := strings.ToUpper(raised.GetName())
	ids := s.timeouts[name]
	for len(ids) > 0 && s.byID[ids[0]].Done {
		ids = ids[1:]
		s.timeouts[name] = ids
	}
	if i := slices.IndexFunc(ids, func(id int32) bool { return !skip[id] && !s.byID[id].Done }); i >= 0 {
		return ids[i], true
	}
	return 0, false
}

// Get returns the step with an id, or the zero Step.
func (s *Steps) Get(id int32) (step Step, ok bool) {
	step, ok = s.byID[id]
	return step, ok
}

// Awaits reports whether a step has begun and has no result.
func (s *Steps) Awaits(kind dedup.Kind, id int32) bool {
	step, ok := s.byID[id]
	return ok && step.Kind == kind && !step.Done
}

// Open returns the indexes of the events that have begun a step without a result, in ascending order.
func (s *Steps) Open() []int {
	var all []int
	for _, step := range s.byID {
		if !step.Done {
			all = append(all, step.At)
		}
	}
	slices.Sort(all)
	return all
}

// NextID returns the number after that of the highest step that has begun.
func (s *Steps) NextID() int32 { return s.nextID }
