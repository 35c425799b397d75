package raised

import (
	"time"

	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// A worker buffers the events that its workflow has not asked for yet, and does not say which those are. But it passes
// on the events of one name in order. So an event that the workflow reacts to shows that all earlier ones of its name
// are consumed, and a buffered event shows that another one of its name cannot move the workflow on.
//
// A workflow can also consume an event without a reaction, which looks the same as buffering it. So many unconsumed
// events only slow their senders down, until they reach the reserve that the instance needs for its own steps.

const (
	// maxWaiting is the number of raised events that can wait for a turn.
	maxWaiting = 10_000
	// maxUnconsumedNames is the number of names with unconsumed events from which a new name is throttled too.
	maxUnconsumedNames = 8
	// The throttle spaces the events of one name so that they would need throttledFillTime to fill the history's free
	// space, and at least minThrottleDelay apart. For example, an event that takes 1% of that space is accepted 36
	// seconds after the previous one.
	throttledFillTime = time.Hour
	minThrottleDelay  = 10 * time.Second
)

// Volume measures raised events. The zero value has no events.
type Volume struct{ Events, Bytes int }

// Add estimates the size, because each commit measures the whole inbox, and proto.Size would take most of its time.
func (v *Volume) Add(e *event) {
	const envelope = 40 // the ID, the timestamp, and the tags and lengths of fields
	if raised := e.GetEventRaised(); raised != nil {
		v.Events++
		v.Bytes += envelope + len(raised.GetName()) + len(raised.GetInput().GetValue()) + len(e.ProtoReflect().GetUnknown())
	}
}

// Unconsumed measures the raised events of a history that are not known to be consumed. The zero value is empty.
type Unconsumed struct {
	bytes int
	// byName has only the names that have such events, in upper case.
	byName map[string]unconsumedName
	turn   currentTurn
}

type unconsumedName struct {
	bytes int
	// grown is the time of the turn that had the last event.
	grown time.Time
}

// currentTurn describes the turn to which the next event of the history belongs.
type currentTurn struct {
	began time.Time
	// If the turn has raised events, name is the first event's name, and bytes measures the unconsumed events of that name up to it.
	hasRaised bool
	name      string
	bytes     int
	// mixed says that the workflow may react to something else in this turn.
	mixed bool
}

// Add takes the next event of the history. endsWait says that the SDK has recorded a wait for it.
func (u *Unconsumed) Add(e *event, size int, endsWait bool) {
	_, beginsStep := workflowhistory.KindOf(e)
	switch {
	case e.GetWorkflowStarted() != nil:
		u.turn = currentTurn{began: e.GetTimestamp().AsTime()}
	case endsWait:
		// This proves nothing about earlier events: the Go SDK also records a wait that its own turn has ended.
		u.addRaised(workflowhistory.EventName(e), 0)
	case e.GetEventRaised() != nil:
		u.addRaised(workflowhistory.EventName(e), size)
	case beginsStep && !u.turn.mixed:
		u.consume(u.turn.name, u.turn.bytes)
		u.turn.bytes = 0
	default:
		u.turn.mixed = true
	}
}

func (u *Unconsumed) addRaised(name string, size int) {
	if size > 0 {
		if u.byName == nil {
			u.byName = make(map[string]unconsumedName)
		}
		u.bytes += size
		u.byName[name] = unconsumedName{bytes: u.byName[name].bytes + size, grown: u.turn.began}
	}
	if !u.turn.hasRaised {
		u.turn.hasRaised = true
		u.turn.name = name
		u.turn.bytes = u.byName[name].bytes
	} else if name != u.turn.name {
		u.turn.mixed = true
	}
}

// consume removes the oldest events of a name.
func (u *Unconsumed) consume(name string, bytes int) {
	u.bytes -= bytes
	rest := u.byName[name]
	rest.bytes -= bytes
	if rest.bytes > 0 {
		u.byName[name] = rest
	} else {
		delete(u.byName, name)
	}
}

// Pressure is what decides whether an instance takes another raised event.
type Pressure struct {
	Execution
	Unconsumed *Unconsumed
	// Waiting measures the raised events that wait for a turn.
	Waiting Volume
	// Free is by how many bytes the history can grow until no worker accepts it.
	Free int
	// HoldsBack reports whether all waiting events are a backlog that gets no turn. It is called only under pressure.
	HoldsBack func() bool
}

// Bytes returns the size of the events to which the workflow has not reacted.
func (p Pressure) Bytes() int { return p.Unconsumed.bytes + p.Waiting.Bytes }

// Admits returns false if the sender must retry a raised event later. The event is always accepted if fewer than
// maxWaiting events wait for a turn, and the unconsumed events fill at most half of the space that the rest of the
// history leaves.
func (p Pressure) Admits(e *event, now time.Time) bool {
	needed := p.Bytes() + proto.Size(e)
	capacity := p.Free + p.Unconsumed.bytes
	small := p.Waiting.Events < maxWaiting && needed <= capacity/2
	if p.Bytes() == 0 || small {
		return true
	}
	// The turn of the events that wait may show that fewer are unconsumed.
	// A backlog that is held back gets no turn, so it must not keep out the event that the workflow waits for.
	isSettled := p.Waiting.Events == 0 || p.HoldsBack() && demandOf(p.Execution).needs(e)
	return isSettled && p.admitsBeyondHalf(e, needed, capacity, now)
}

// admitsBeyondHalf reports whether the instance takes the raised event e, with which its unconsumed events need more
// than half of the capacity. Both are in bytes.
func (p Pressure) admitsBeyondHalf(e *event, needed, capacity int, now time.Time) bool {
	working, sleeping := p.openWork()
	_, awaited := p.Steps.TimeoutOf(e, nil)
	if awaited || !working && !sleeping {
		return true
	}
	byName := p.Unconsumed.byName
	own, isKnown := byName[workflowhistory.EventName(e)]
	if !isKnown && len(byName) < maxUnconsumedNames {
		return needed <= capacity
	}
	reserve := capacity / 8
	if needed > capacity-reserve {
		return false
	}
	// A timer may be the timeout of a wait for this event, which must not pass because of the throttle.
	if !working {
		return true
	}
	share := float64(proto.Size(e)) / float64(capacity)
	return now.Sub(own.grown) >= max(minThrottleDelay, time.Duration(share*float64(throttledFillTime)))
}

// openWork reports what can move the instance on without an event: an activity or a child, and a timer.
func (p Pressure) openWork() (working, sleeping bool) {
	for _, at := range p.Steps.Open() {
		step := p.History[at]
		kind, _ := workflowhistory.KindOf(step)
		working = working || kind == dedup.KindTask || kind == dedup.KindChild
		sleeping = sleeping || kind == dedup.KindTimer && !workflowhistory.Endless(step)
	}
	return working, sleeping
}
