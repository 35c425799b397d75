package workflowhistory

import (
	"cmp"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
)

// Races infers which open timers a workflow no longer waits for. No SDK records a when_any or cancels its losers, so
// the response is a likely one: show it to people, and never delete a timer because of it. The zero value represents an
// empty history. It is not safe for concurrent use.
type Races struct {
	waits   Waits
	retries Retries
	// turn numbers the current turn, and moved the last one that has begun a step other than a retry.
	turn, moved int
	// racers has the open steps, and began the steps of the turn moved.
	racers map[int32]*racer
	began  []*racer
	// byCall has the race of each call's first attempt.
	byCall map[*Call]*race
	// winners has the last timer or wait that has ended before a rival, by its key.
	winners map[string]*racer
	// latest has the last race with a timer, by the timer's key.
	latest map[string]*race
	// unclaimed is the last turn with an event that has ended no recorded wait, or 0 once the workflow has moved on.
	unclaimed int
}

// race has the steps that one turn has begun.
type race struct {
	turn, size int
	// sleeps counts its plain timers, tasks its tasks, and running those without a result.
	sleeps, tasks, running int
	// decided is the turn in which the first of its timers or waits has ended, and said so for its tasks, or 0.
	decided, responded int
	// raised says that one of its waits for events has ended.
	raised bool
}

type racerKind int

const (
	task racerKind = iota
	sleep
	eventWait
	retryPause
)

type racer struct {
	kind racerKind
	race *race
	// key is the same for a step and its repetition.
	key string
	// marked says that the SDK records the origins of timers, and at least its waits with a timeout.
	marked bool
	// late says that a timer has begun a turn when an event was already there.
	late bool
	// ahead says that it has begun before all tasks of its race.
	ahead bool
}

// Add takes the next event.
func (r *Races) Add(e *protos.HistoryEvent) {
	if r.racers == nil {
		r.racers, r.byCall, r.winners = map[int32]*racer{}, map[*Call]*race{}, map[string]*racer{}
		r.latest, r.turn = map[string]*race{}, 1
	}
	r.retries.Add(e)
	timer, cancelled := r.waits.Add(e)
	_, id, isResult := dedup.Of(e)
	switch kind, _ := KindOf(e); {
	case kind != dedup.KindNone:
		// A wait that is over when it is recorded is no rival of the steps that follow it.
		if step, _ := r.waits.Get(e.GetEventId()); !step.Done {
			r.begin(e)
		} else if r.moved < r.turn {
			r.moved, r.began, r.unclaimed = r.turn, nil, 0
		}
	case isResult:
		r.end(id)
	case cancelled:
		r.end(timer.ID)
	case e.GetEventRaised() != nil:
		r.unclaimed = r.turn
	case e.GetWorkflowStarted() != nil:
		r.turn++
	}
}

func (r *Races) begin(e *protos.HistoryEvent) {
	s := racerOf(e)
	r.racers[e.GetEventId()] = s
	call := r.retries.Of(e.GetEventId())
	switch {
	case r.byCall[call] != nil:
		s.race = r.byCall[call]
	case s.kind == retryPause:
		s.race = &race{turn: r.turn}
	case r.moved == r.turn && len(r.began) > 0:
		s.race, r.began = r.began[0].race, append(r.began, s)
		s.race.size++
	default:
		// An event of this turn has woken the workflow if it came alone, or if the SDK records no waits.
		woken := r.unclaimed == r.turn && (!s.marked || r.waits.Cause() != nil)
		s.late = s.kind == sleep && r.unclaimed > 0 && !woken
		s.race, r.began = &race{turn: r.turn, size: 1}, []*racer{s}
		r.moved, r.unclaimed = r.turn, 0
	}
	s.ahead = s.race.tasks == 0
	switch s.kind {
	case task:
		s.race.tasks++
		s.race.running++
	case sleep:
		s.race.sleeps++
		r.latest[s.key] = s.race
	default:
	}
	if call != nil {
		r.byCall[call] = s.race
	}
}

func racerOf(e *protos.HistoryEvent) *racer {
	switch timer := e.GetTimerCreated(); {
	case timer == nil:
		return &racer{kind: task, key: "task " + e.GetTaskScheduled().GetName() + e.GetChildWorkflowInstanceCreated().GetName()}
	case timer.GetExternalEvent() != nil:
		return &racer{kind: eventWait, marked: true, key: "event " + strings.ToUpper(timer.GetExternalEvent().GetName())}
	case IsPause(e):
		return &racer{kind: retryPause, marked: true}
	default:
		length := timer.GetFireAt().AsTime().Sub(e.GetTimestamp().AsTime()).Round(time.Second)
		return &racer{kind: sleep, marked: timer.GetOrigin() != nil, key: "timer " + length.String()}
	}
}

func (r *Races) end(id int32) {
	s := r.racers[id]
	delete(r.racers, id)
	switch {
	case s == nil, s.kind == retryPause:
	case s.kind == task:
		s.race.responded = cmp.Or(s.race.responded, r.turn)
		s.race.running--
	default:
		s.race.decided = cmp.Or(s.race.decided, r.turn)
		s.race.raised = s.race.raised || s.kind == eventWait
		if s.race.size > 1 {
			r.winners[s.key] = s
		}
	}
}

// Lost returns the IDs of the open timers that have lost their race:
//
//   - A timer has lost if a later turn has begun a step other than a retry, unless it may be the deadline of several steps.
//     It has also lost if its event was there before it and the same turn has gone on.
//   - A wait for an event has lost if a rival has ended, and the workflow has then begun another step. A task that began
//     after the wait need not be its rival.
//   - So has the pause before a retry, unless the winner is a task: the results of a fan-out are often used one by one.
//
// A workflow can use a loser again. So the rivals of a winner count again while a loop repeats that winner alone, and
// the latest losers count if the workflow has nothing else to wait for.
func (r *Races) Lost() map[int32]bool {
	var repeated *race
	if len(r.began) == 1 && r.winners[r.began[0].key] != nil {
		repeated = r.winners[r.began[0].key].race
	}
	lost, latest, busy := map[int32]bool{}, 0, false
	for id, s := range r.racers {
		if s.race != repeated && r.hasLost(s) {
			lost[id] = true
		}
		latest, busy = max(latest, s.race.turn), busy || !lost[id] && !r.Passed(id)
	}
	if !busy {
		for id, s := range r.racers {
			if s.marked && s.race.turn == latest {
				delete(lost, id)
			}
		}
	}
	return lost
}

// Passed reports whether the workflow has begun other steps since an open timer or wait, which it may thus not await.
func (r *Races) Passed(id int32) bool {
	s := r.racers[id]
	return s != nil && (s.kind == sleep || s.kind == eventWait) && s.race.turn < r.moved
}

// maySpan reports whether a timer looks like the deadline of several steps: it was made before the task of its turn, or
// beside another timer, or a task of its turn still runs. An event or a later timer of the same length ends that doubt.
func (r *Races) maySpan(s *racer) bool {
	if s.race.raised || r.latest[s.key] != s.race {
		return false
	}
	return s.ahead && s.race.tasks > 0 || s.race.sleeps > 1 || s.race.running > 0
}

func (r *Races) hasLost(s *racer) bool {
	movedSince := func(turn int) bool { return turn > 0 && turn <= r.moved }
	switch s.kind {
	case task:
		return false
	case sleep:
		return s.race.turn < r.moved && !r.maySpan(s) || s.late && s.race.size > 1
	case eventWait:
		if len(r.began) == 1 && r.began[0].kind == sleep && !s.race.raised {
			return false // That timer may be its next time-out, as after a reminder.
		}
		return movedSince(s.race.decided) || movedSince(s.race.responded) && !s.ahead
	default:
		return movedSince(s.race.decided)
	}
}
