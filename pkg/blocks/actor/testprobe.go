package actor

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

var _ testhooks.Prober = (*Block)(nil)

// Probe implements testhooks.Prober.
func (b *Block) Probe(ctx context.Context, p testhooks.Probe, s *testhooks.Status) {
	if b.placement != nil && !p.OnlyWaiters {
		b.timers.probe(p, s)
		b.host.Probe(ctx, p, s)
	}
}

func (ts *timers) probe(p testhooks.Probe, s *testhooks.Status) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	now := ts.clock.Now()
	for _, named := range ts.all {
		for _, t := range named {
			if t.alarm != nil && t.alarm.Stop() { // the alarm does not notice a clock jump
				ts.arm(t, t.due, t.done)
			}
			name := func() string {
				return fmt.Sprintf("the timer %s of the actor %s/%s", t.firing.name, t.actor.Type, t.actor.ID)
			}
			if !t.due.After(now) {
				s.Add(testhooks.Running, name()+" fires")
				continue
			}
			s.Plan(p, testhooks.Series{
				Name: name, First: t.due,
				Next:  func(previous time.Time, done uint32) (time.Time, bool) { return t.plan.Next(previous, t.done+done) },
				After: func(at time.Time) (time.Time, bool) { return t.plan.NextAfter(t.due, at, t.done) },
				Postpone: func(to time.Time) {
					if t.alarm != nil && t.alarm.Stop() { // else it has just begun to fire, and the next probe finds it
						ts.arm(t, to, t.done)
					}
				},
			})
		}
	}
}
