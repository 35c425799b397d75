package engine

import (
	"time"

	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// A worker buffers the events that its workflow has not asked for yet, and does not say which those are. But it passes
// on the events of one name in order. So an event that the workflow reacts to shows that all earlier ones of its name
// are consumed, and a buffered event shows that another one of its name cannot move the workflow on.
//
// A workflow can also consume an event without a reaction, which looks the same as buffering it. So a large backlog
// only slows its senders down, until it reaches the reserve that the instance needs for its own steps.

const (
	// maxWaiting is the number of raised events that can wait for a turn.
	maxWaiting = 10_000
	// maxBacklogNames is the number of names in a backlog from which an event with a new name counts as part of it.
	maxBacklogNames = 8
	// The throttle spaces the events of one name so that they would need throttledFillTime to fill the history's free
	// space, and at least minThrottleDelay apart. For example, an event that takes 1% of that space is accepted 36
	// seconds after the previous one.
	throttledFillTime = time.Hour
	minThrottleDelay  = 10 * time.Second
)

// volume measures raised events. The zero value is that of none.
type volume struct{ events, bytes int }

// add estimates the size, because each commit measures the whole inbox, and proto.Size would take most of its time.
func (v *volume) add(e *event) {
	const envelope = 40 // the ID, the timestamp, and the tags and lengths of fields
	if raised := e.GetEventRaised(); raised != nil {
		v.events++
		v.bytes += envelope + len(raised.GetName()) + len(raised.GetInput().GetValue()) + len(e.ProtoReflect().GetUnknown())
	}
}

// backlog measures the raised events of a history that are not known to be consumed. The zero value is empty.
type backlog struct {
	bytes int
	// byName has only the names that have such events, in upper case.
	byName map[string]namedBacklog
	turn   backlogTurn
}

type namedBacklog struct {
	bytes int
	// grown is the time of the turn that had the last event.
	grown time.Time
}

// backlogTurn describes the turn to which the next event of the history belongs.
type backlogTurn struct {
	began time.Time
	// If the turn has raised events, name is that of the first, and bytes is the backlog of that name up to the first.
	hasRaised bool
	name      string
	bytes     int
	// mixed says that the workflow may react to something else in this turn.
	mixed bool
}

func backlogName(e *event) string { return workflowhistory.EventName(e) }

// add takes the next event of the history. endsWait says that the SDK has recorded a wait for it.
func (b *backlog) add(e *event, size int, endsWait bool) {
	_, beginsStep := workflowhistory.KindOf(e)
	switch {
	case e.GetWorkflowStarted() != nil:
		b.turn = backlogTurn{began: e.GetTimestamp().AsTime()}
	case endsWait:
		// This proves nothing about earlier events: the Go SDK also records a wait that its own turn has ended.
		b.addRaised(backlogName(e), 0)
	case e.GetEventRaised() != nil:
		b.addRaised(backlogName(e), size)
	case beginsStep && !b.turn.mixed:
		b.consume(b.turn.name, b.turn.bytes)
		b.turn.bytes = 0
	default:
		b.turn.mixed = true
	}
}

func (b *backlog) addRaised(name string, size int) {
	if size > 0 {
		if b.byName == nil {
			b.byName = make(map[string]namedBacklog)
		}
		b.bytes += size
		b.byName[name] = namedBacklog{bytes: b.byName[name].bytes + size, grown: b.turn.began}
	}
	if !b.turn.hasRaised {
		b.turn.hasRaised = true
		b.turn.name = name
		b.turn.bytes = b.byName[name].bytes
	} else if name != b.turn.name {
		b.turn.mixed = true
	}
}

// consume removes the oldest events of a name.
func (b *backlog) consume(name string, bytes int) {
	b.bytes -= bytes
	rest := b.byName[name]
	rest.bytes -= bytes
	if rest.bytes > 0 {
		b.byName[name] = rest
	} else {
		delete(b.byName, name)
	}
}

// checkBacklog applies backpressure: it returns ResourceExhausted if the sender must retry a raised event later. The
// event is always accepted if fewer than maxWaiting events wait for a turn, and the unconsumed events fill at most half
// of the space that the rest of the history leaves.
func (in *instance) checkBacklog(e *event) error {
	d := in.data
	unconsumed := d.index.backlog.bytes + d.raised.bytes
	needed := unconsumed + proto.Size(e)
	capacity := in.engine.opts.Workers.MaxPayload() - (d.index.bytes - d.index.backlog.bytes)
	small := d.raised.events < maxWaiting && needed <= capacity/2
	startsSuccessor := d.index.Ended != nil && !d.needsSuccessor()
	if unconsumed == 0 || small || startsSuccessor {
		return nil
	}
	// The turn of the events that wait may show that the backlog is smaller.
	// A backlog that is held back gets no turn, so it must not keep out the event that the workflow waits for.
	isSettled := d.raised.events == 0 || d.holdsBack() && demandOf(d.index, d.rec.History).needs(e)
	if isSettled && d.admitsBeyondHalf(e, needed, capacity, in.engine.opts.Clock.Now()) {
		return nil
	}
	return refuse(codes.ResourceExhausted, "the workflow instance %s is busy, and has %d bytes of events that it has not reacted to: try again later, or find out why it is slow, suspended or stalled",
		in.id, unconsumed)
}

// admitsBeyondHalf reports whether the instance takes the raised event e, with which its backlog needs more than half
// of the capacity. Both are in bytes.
func (d *mutableState) admitsBeyondHalf(e *event, needed, capacity int, now time.Time) bool {
	working, sleeping := d.openWork()
	_, awaited := d.index.steps.TimeoutOf(e, nil)
	if awaited || !working && !sleeping {
		return true
	}
	byName := d.index.backlog.byName
	own, hasBacklog := byName[backlogName(e)]
	if !hasBacklog && len(byName) < maxBacklogNames {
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
func (d *mutableState) openWork() (working, sleeping bool) {
	for _, at := range d.index.steps.Open() {
		step := d.rec.History[at]
		kind, _ := workflowhistory.KindOf(step)
		working = working || kind == dedup.KindTask || kind == dedup.KindChild
		sleeping = sleeping || kind == dedup.KindTimer && !workflowhistory.Endless(step)
	}
	return working, sleeping
}
