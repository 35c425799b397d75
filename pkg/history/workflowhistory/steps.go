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
	// StillFires says that it is the timeout of a wait which only seems to be Done. The SDK may have given the event to
	// a wait that it has not recorded, so the timer must fire.
	StillFires bool

	// named says that it is a timer with a name.
	named bool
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

// Steps has the steps of a history. The zero value represents an empty history. It is not safe for concurrent use.
type Steps struct {
	byID map[int32]Step
	// timeouts has the ids of the timers of waits for events, the oldest first, by the event's name in upper case.
	timeouts map[string][]int32
	// extended has the event names of the open timers that continue a long timeout, by their ids.
	extended map[int32]string
	// spellings has the exact event names of the open waits whose timers have a name, by their ids.
	spellings map[int32]string
	// whole is nil unless these Steps come from Excerpt.
	whole  *Steps
	length int
	nextID int32
}

// Excerpt returns empty Steps for some events of this history, and for later ones. Unlike the zero value, they do not
// take the omitted steps for unused numbers.
func (s *Steps) Excerpt() Steps { return Steps{whole: s} }

// FollowsGap reports whether no step has the number before id. That identifies the timer of a wait in the Java SDK,
// where the wait itself takes a number. The Go SDK, which also names such timers, leaves no number unused.
func (s *Steps) FollowsGap(id int32) bool {
	_, used := s.byID[id-1]
	return id > 0 && !used && (s.whole == nil || s.whole.FollowsGap(id))
}

// rejectsCase reports whether the wait with a timer ignores an event because of the letter case of its name. Only a
// blocking wait of the Java SDK does so.
func (s *Steps) rejectsCase(id int32, event string) bool {
	spelling, named := s.spellings[id]
	_, extended := s.extended[id]
	return named && spelling != event && (extended || s.FollowsGap(id))
}

// Add takes the next event. It returns the open timer that the event ends without a result, if there is one: the timeout
// of the oldest recorded wait for a raised event, or an endless timer that a step replaces.
func (s *Steps) Add(e *protos.HistoryEvent) (ended Step, ok bool) {
	if s.byID == nil {
		s.byID, s.timeouts, s.extended = make(map[int32]Step), make(map[string][]int32), make(map[int32]string)
		s.spellings = make(map[int32]string)
	}
	if kind, begins := KindOf(e); begins {
		ended, ok = s.begin(kind, e)
	} else if kind, id, isResult := dedup.Of(e); isResult {
		s.finish(kind, id)
	} else if id, endsWait := s.TimeoutOf(e, nil); endsWait {
		ended, ok = s.endWait(id, e.GetEventRaised().GetName()), true
	}
	s.length++
	return ended, ok
}

func (s *Steps) begin(kind dedup.Kind, e *protos.HistoryEvent) (replaced Step, ok bool) {
	id := e.GetEventId()
	old := s.byID[id]
	if old.Endless {
		for name, ids := range s.timeouts {
			s.timeouts[name] = slices.DeleteFunc(ids, func(other int32) bool { return other == id })
		}
	}
	timerName := e.GetTimerCreated().GetName()
	s.byID[id] = Step{ID: id, Kind: kind, At: s.length, Done: old.Done && !old.Endless, Endless: Endless(e), named: timerName != ""}
	s.nextID = max(s.nextID, id+1)
	if wait := e.GetTimerCreated().GetExternalEvent(); wait != nil {
		name := strings.ToUpper(wait.GetName())
		s.timeouts[name] = append(s.timeouts[name], id)
		if timerName != "" {
			s.spellings[id] = wait.GetName()
		}
		if timerName != "" && timerName != wait.GetName() {
			s.extended[id] = name
		}
	}
	return old, old.Endless && !old.Done
}

func (s *Steps) finish(kind dedup.Kind, id int32) {
	step, ok := s.byID[id]
	if !ok {
		step = Step{ID: id, Kind: kind, At: -1}
	}
	step.Done, step.StillFires = true, false
	s.byID[id] = step
	delete(s.extended, id)
	delete(s.spellings, id)
}

func (s *Steps) endWait(id int32, event string) Step {
	s.finish(dedup.KindTimer, id)
	step := s.byID[id]
	step.StillFires = !step.Endless && !s.Cancels(event, id)
	s.byID[id] = step
	return step
}

// Cancels reports whether an event with some name cancels the timer that TimeoutOf has returned for it.
//
// Workers do not report which wait gets an event, so a timeout normally fires, and the SDK ignores it if it is late. The
// exception is a timer with a name, as the Go and Java SDKs create. They record every wait, so the match is certain. The
// Go SDK also depends on the cancellation: after a late timeout, it fails the finished wait and forgets the next one.
func (s *Steps) Cancels(event string, id int32) bool {
	for other, name := range s.extended {
		// The Java SDK splits a long timeout into a chain of timers, so a newer timer may belong to an older wait.
		if other != id && strings.EqualFold(name, event) {
			return false
		}
	}
	return s.byID[id].named
}

// TimeoutOf returns the timer of the oldest open wait that the SDK has recorded for a raised event. The case of the name
// matters only in Java. It passes over the timers in skip, which may be nil.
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
	takesEvent := func(id int32) bool { return !skip[id] && !s.byID[id].Done && !s.rejectsCase(id, raised.GetName()) }
	if i := slices.IndexFunc(ids, takesEvent); i >= 0 {
		return ids[i], true
	}
	return 0, false
}

// Get returns the step with an id, or the zero Step.
func (s *Steps) Get(id int32) (step Step, ok bool) {
	step, ok = s.byID[id]
	return step, ok
}

// Awaits reports whether a step has begun, and the history still accepts its result.
func (s *Steps) Awaits(kind dedup.Kind, id int32) bool {
	step, ok := s.byID[id]
	return ok && step.Kind == kind && (!step.Done || step.StillFires)
}

// Open returns the indexes of the events that have begun a step which is not Done, in ascending order.
func (s *Steps) Open() []int { return s.indexes(func(step Step) bool { return !step.Done }) }

// Timers returns the indexes of the events that have created a timer which has yet to fire, in ascending order.
func (s *Steps) Timers() []int {
	return s.indexes(func(step Step) bool { return !step.Endless && s.Awaits(dedup.KindTimer, step.ID) })
}

func (s *Steps) indexes(matches func(Step) bool) []int {
	var all []int
	for _, step := range s.byID {
		if matches(step) {
			all = append(all, step.At)
		}
	}
	slices.Sort(all)
	return all
}

// NextID returns the number after that of the highest step that has begun.
func (s *Steps) NextID() int32 { return s.nextID }
