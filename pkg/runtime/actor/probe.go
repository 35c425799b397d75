package actor

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/testapi"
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
			if t.alarm != nil && t.alarm.Stop() { // it does not know of a jump
				ts.arm(t, t.due, t.done)
			}
			name := func() string {
				return fmt.Sprintf("the timer %s of the actor %s/%s", t.firing.name, t.actor.Type, t.actor.ID)
			}
			if !t.due.After(now) {
				s.Add(testapi.Running, name()+" fires")
				continue
			}
			s.Plan(p, name, t.due, func(previous time.Time, done uint32) (time.Time, bool) { return t.plan.Next(previous, t.done+done) })
		}
	}
}
