package actor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// The limits for all timers of a sidecar together.
const (
	maxTimers = 250_000
	// maxTimerBytes counts their names and data.
	maxTimerBytes = 256 << 20
)

// maxFiringTimers is how many timers of one actor type fire at the same time. The others wait without a goroutine.
const maxFiringTimers = 4096

// timer is a registered timer.
type timer struct {
	actor  Ref
	firing firing
	ttl    string // as it was given
	plan   schedule.Plan
	// local says that the actor lived on this sidecar when the timer was registered.
	local bool
	// ended is set when the timer must not fire any more, also if a firing waits for its turn.
	ended atomic.Bool

	// timers.mu guards these. due is the time of the firing that waits or runs, and done counts those before it.
	alarm clock.Timer
	due   time.Time
	done  uint32
}

func (t *timer) size() int {
	f := t.firing
	return len(t.actor.Type) + len(t.actor.ID) + len(f.name) + len(f.callback) + len(f.dueTime) + len(f.period) + len(t.ttl) + len(f.data.GetValue())
}

// timers are the timers of a sidecar. One that waits has no goroutine. It is safe for concurrent use.
type timers struct {
	clock clock.WithDelayedExecution
	// fire delivers one firing. The next one of that timer waits for its end.
	fire               func(context.Context, *timer)
	maxCount, maxBytes int

	ctx     context.Context //nolint:containedctx // it ends the running firings
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu           sync.Mutex
	all          map[Ref]map[string]*timer
	byType       map[string]int
	count, bytes int
	// firing counts the goroutines that fire the timers of each actor type, and overdue has the timers that wait for one.
	firing  map[string]int
	overdue map[string][]*timer
}

func newTimers(c clock.WithDelayedExecution, fire func(context.Context, *timer)) *timers {
	ts := &timers{clock: c, fire: fire, maxCount: maxTimers, maxBytes: maxTimerBytes, all: make(map[Ref]map[string]*timer), byType: make(map[string]int)}
	ts.firing = make(map[string]int)
	ts.overdue = make(map[string][]*timer)
	ts.ctx, ts.cancel = context.WithCancel(context.Background())
	return ts
}

// add starts a timer in place of one with the same name.
func (ts *timers) add(t *timer) error {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	old, count, bytes := ts.all[t.actor][t.firing.name], ts.count+1, ts.bytes+t.size()
	if old != nil {
		count, bytes = count-1, bytes-old.size()
	}
	switch {
	case count > ts.maxCount:
		return fmt.Errorf("this sidecar has %d timers, which is the limit: delete some, use reminders, or run more replicas", ts.maxCount)
	case bytes > ts.maxBytes:
		return fmt.Errorf("the timers of this sidecar would have more than %d MiB of data: keep large data in the actor's state", ts.maxBytes>>20)
	}
	ts.end(old)
	if ts.all[t.actor] == nil {
		ts.all[t.actor] = make(map[string]*timer, 1)
	}
	ts.all[t.actor][t.firing.name] = t
	ts.count, ts.bytes = count, bytes
	ts.byType[t.actor.Type]++
	ts.arm(t, t.plan.First, 0)
	return nil
}

// arm plans the firing that follows done earlier ones. The caller holds mu.
func (ts *timers) arm(t *timer, at time.Time, done uint32) {
	t.due, t.done = at, done
	// A fake clock calls the function with its own lock held, and only when it is moved.
	start := func() { go ts.run(t) }
	if wait := at.Sub(ts.clock.Now()); wait > 0 {
		t.alarm = ts.clock.AfterFunc(wait, start)
	} else {
		start()
	}
}

// run fires a timer that is due, and then those of its actor type that are overdue.
func (ts *timers) run(t *timer) {
	actorType := t.actor.Type
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.overdue[actorType] = append(ts.overdue[actorType], t)
	if ts.firing[actorType] == maxFiringTimers {
		return
	}
	ts.firing[actorType]++
	for len(ts.overdue[actorType]) > 0 {
		next := ts.overdue[actorType][0]
		ts.overdue[actorType] = ts.overdue[actorType][1:]
		ts.fireAndRearm(next)
	}
	delete(ts.overdue, actorType)
	if ts.firing[actorType]--; ts.firing[actorType] == 0 {
		delete(ts.firing, actorType)
	}
}

// fireAndRearm fires a timer, unless it has ended. The caller holds mu, which is released during the firing.
func (ts *timers) fireAndRearm(t *timer) {
	if t.ended.Load() || ts.ctx.Err() != nil {
		return
	}
	ts.running.Add(1)
	defer ts.running.Done()
	ts.mu.Unlock()
	ts.fire(ts.ctx, t)
	ts.mu.Lock()
	if next, ok := t.plan.NextAfter(t.due, ts.clock.Now(), t.done+1); ok && !t.ended.Load() {
		ts.arm(t, next, t.done+1)
	} else {
		ts.end(t)
	}
}

// end removes a timer, which may be nil or have ended. The caller holds mu.
func (ts *timers) end(t *timer) {
	if t == nil || t.ended.Swap(true) {
		return
	}
	if t.alarm != nil {
		t.alarm.Stop()
	}
	if delete(ts.all[t.actor], t.firing.name); len(ts.all[t.actor]) == 0 {
		delete(ts.all, t.actor)
	}
	if ts.byType[t.actor.Type]--; ts.byType[t.actor.Type] == 0 {
		delete(ts.byType, t.actor.Type)
	}
	ts.count, ts.bytes = ts.count-1, ts.bytes-t.size()
}

// stop ends one timer, but not another one that has replaced it.
func (ts *timers) stop(t *timer) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.end(t)
}

// remove ends the timer with a name, if there is one. A running firing goes on.
func (ts *timers) remove(actor Ref, name string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.end(ts.all[actor][name])
}

// removeAll ends the timers of the actors for which of is true.
func (ts *timers) removeAll(of func(Ref) bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for actor, named := range ts.all {
		if of(actor) {
			for _, t := range named {
				ts.end(t)
			}
		}
	}
}

// of returns the timers of an actor, sorted by name.
func (ts *timers) of(actor Ref) []*timer {
	ts.mu.Lock()
	all := slices.Collect(maps.Values(ts.all[actor]))
	ts.mu.Unlock()
	slices.SortFunc(all, func(a, b *timer) int { return cmp.Compare(a.firing.name, b.firing.name) })
	return all
}

// find returns a timer, or nil.
func (ts *timers) find(actor Ref, name string) *timer {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.all[actor][name]
}

// countOf returns the number of an actor's timers.
func (ts *timers) countOf(actor Ref) int {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return len(ts.all[actor])
}

// counts returns the number of timers by actor type.
func (ts *timers) counts() map[string]int {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return maps.Clone(ts.byType)
}

// close ends all timers, cancels the running firings and waits for them.
func (ts *timers) close() {
	ts.cancel()
	ts.removeAll(func(Ref) bool { return true })
	ts.running.Wait()
}
