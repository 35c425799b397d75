package actor

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

var _ testapi.Prober = (*Block)(nil)

// Probe implements testapi.Prober.
func (b *Block) Probe(ctx context.Context, p testapi.Probe, s *testapi.Status) {
	if b.placement != nil && !p.OnlyWaiters {
		b.timers.probe(p, s)
		b.host.Probe(ctx, p, s)
	}
}

func (ts *timers) probe(p testapi.Probe, s *testapi.Status) {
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
				s.Add(testapi.Running, name()+" fires")
				continue
			}
			s.Plan(p, testapi.Series{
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
