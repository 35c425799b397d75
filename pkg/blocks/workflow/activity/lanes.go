package activity

import (
	"container/list"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// restJitter spreads the owners that wait for the same rate of a key, so that none is always the first.
const restJitter = 5 * time.Millisecond

// lane has the tasks of one key in a queue. Lanes take turns: if the key "a" has three tasks and "b" has one, the order is
// a, b, a, a. The instances without a key share one lane. A lane has no goroutine, and an empty lane is deleted.
// dispatcher.mu protects all lanes.
type lane struct {
	queue  *queue
	key    string
	starts list.List // of *start, the oldest first
	// turn is the lane's element of queue.ring. It is nil while the lane rests, which means that its key is at a limit.
	turn *list.Element
	// refusal is nil until the key has met a limit.
	refusal *lastRefusal
}

// lastRefusal is what a lane remembers of the last time that its key was at a limit.
type lastRefusal struct {
	refusal
	// until is when the key's rate has room again, or zero. moved is when the lane last sent a task, or was first refused.
	until, moved time.Time
	// pauses is the backoff for polling a concurrency limit. The end of a task of this sidecar wakes the lane, but the tasks
	// of other owners free their slots without notice.
	pauses backoff.Doubling
	timer  *time.Timer
}

// lane returns the lane of a key. A new one has its turn after all others.
func (q *queue) lane(key string) *lane {
	l := q.lanes[key]
	if l == nil {
		l = &lane{queue: q, key: key}
		q.lanes[key] = l
		l.wake()
	}
	return l
}

// nextLane returns the lane whose turn it is, and moves that lane to the end of the ring. It returns nil if all lanes
// rest.
func (q *queue) nextLane() *lane {
	first := q.ring.Front()
	if first == nil {
		return nil
	}
	q.ring.MoveToBack(first)
	return first.Value.(*lane)
}

// anyLane returns the lane that has the next turn, or else one that rests.
func (q *queue) anyLane() (l *lane) {
	if first := q.ring.Front(); first != nil {
		return first.Value.(*lane)
	}
	for _, l = range q.lanes {
		break
	}
	return l
}

// laneFor returns the lane in which a task would wait, or nil.
func (d *dispatcher) laneFor(t *Task) *lane {
	if q := d.queues[d.queueKeyOf(t)]; q != nil {
		return q.lanes[t.Key]
	}
	return nil
}

// laneOf returns the lane in which a task waits, or behind which it is held, or nil.
func (d *dispatcher) laneOf(s *start) *lane {
	if s.held {
		return d.laneFor(s.task)
	}
	return s.lane
}

func (l *lane) oldest() *start { return l.starts.Front().Value.(*start) }

func (l *lane) rests() bool { return l.turn == nil }

// remove takes a task out, and ends the lane after the last one.
func (l *lane) remove(place *list.Element) {
	l.starts.Remove(place)
	if l.starts.Len() > 0 {
		return
	}
	l.leaveRing()
	delete(l.queue.lanes, l.key)
	if l.refusal != nil {
		l.refusal.timer.Stop()
		l.queue.refused--
	}
}

func (l *lane) leaveRing() {
	if !l.rests() {
		l.queue.ring.Remove(l.turn)
		l.turn = nil
	}
}

// wake puts a lane at the end of the ring, unless it is in the ring or has ended.
func (l *lane) wake() {
	q := l.queue
	if !l.rests() || q.lanes[l.key] != l {
		return
	}
	l.turn = q.ring.PushBack(l)
	if q.ring.Len() == 1 {
		q.signal()
	}
}

// rest takes a lane out of the ring until its key may have room again.
func (d *dispatcher) rest(l *lane, why refusal) {
	if l.rests() {
		return
	}
	l.leaveRing()
	now := d.o.Clock.Now()
	if l.refusal == nil {
		l.refusal = &lastRefusal{moved: now, pauses: newPauses(), timer: time.AfterFunc(longestPause, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			l.wake()
		})}
		l.queue.refused++
	}
	l.refusal.refusal = why
	if why.Wait <= 0 {
		l.refusal.until = time.Time{}
		l.refusal.timer.Reset(l.refusal.pauses.Next())
		return
	}
	l.refusal.until = now.Add(why.Wait)
	d.awaitRate(l)
}

// awaitRate sets the timer of a lane that rests until its rate has room.
func (d *dispatcher) awaitRate(l *lane) {
	wait := l.refusal.until.Sub(d.o.Clock.Now()) + rand.N(restJitter)
	l.refusal.timer.Reset(wait)
}

// wakeOutdated wakes the lanes that rest because of a limit that no replica reports any more. This sidecar does not
// learn of the reloads of other sidecars in any other way.
func (q *queue) wakeOutdated(reports []slots.Report) {
	for _, l := range q.lanes {
		hasLimit := func(r slots.Report) bool { return slices.Contains(r.Shared, l.refusal.Limit) }
		if l.rests() && !slices.ContainsFunc(reports, hasLimit) {
			l.wake()
		}
	}
}

// limitsChanged implements Runner.LimitsChanged.
func (d *dispatcher) limitsChanged() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, q := range d.queues {
		for _, l := range q.lanes {
			l.wake()
		}
	}
}
