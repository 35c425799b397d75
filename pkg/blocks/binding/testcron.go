package binding

import (
	"context"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"
	"github.com/dapr/kit/cron"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

var _ testapi.Prober = (*Block)(nil)

// testCron makes the events of a cron binding under "dapr test". The library's driver does not say when it fires
// next, or whether it is about to.
type testCron struct {
	contrib.InputBinding
	hooks    testhooks.Hooks
	schedule cron.Schedule
	// next is the time of the firing that waits or runs, or zero if there is none. It is nil until that is known.
	next atomic.Pointer[time.Time]
}

// Read implements contrib.InputBinding. Unlike the library's, it returns only when ctx has ended.
func (c *testCron) Read(ctx context.Context, handler contrib.Handler) error {
	defer c.next.Store(nil)
	c.next.Store(new(c.schedule.Next(c.hooks.Now())))
	for {
		planned := c.next.Load()
		next := *planned
		if next.IsZero() {
			<-ctx.Done()
		}
		if !c.hooks.SleepUntil(ctx, next) {
			return nil
		}
		if !c.next.CompareAndSwap(planned, new(next)) { // a probe has postponed it; from here on, none can
			continue
		}
		fireCron(ctx, handler, c.hooks.Now())
		if next = c.schedule.Next(next); !next.IsZero() && next.Before(c.hooks.Now()) {
			next = c.schedule.Next(c.hooks.Now())
		}
		c.next.Store(&next)
	}
}

// series returns the firings from the planned one on.
func (c *testCron) series(name string, planned *time.Time) testapi.Series {
	after := func(t time.Time) (time.Time, bool) {
		if every, ok := c.schedule.(cron.ConstantDelaySchedule); ok && every.Delay > 0 { // it counts from a firing
			t = t.Add(-(t.Sub(*planned) % every.Delay))
		}
		t = c.schedule.Next(t)
		return t, !t.IsZero()
	}
	return testapi.Series{
		Name: func() string { return name }, First: *planned, After: after,
		Next: func(previous time.Time, _ uint32) (time.Time, bool) {
			t := c.schedule.Next(previous)
			return t, !t.IsZero()
		},
		Postpone: func(to time.Time) { c.next.CompareAndSwap(planned, &to) },
	}
}

// Probe implements testapi.Prober.
func (b *Block) Probe(_ context.Context, p testapi.Probe, s *testapi.Status) {
	for _, name := range b.bindings.Names() {
		open, err := b.bindings.Get(name)
		if err != nil {
			continue
		}
		input := open.Component.input
		open.Release()
		what := "the cron binding " + name
		if c, ok := input.(*appCron); ok && c.isStarting() { // the scheduler reports its ticks
			s.Add(testapi.Running, what+" is not ready")
		}
		c, ok := input.(*testCron)
		if !ok {
			continue
		}
		switch next := c.next.Load(); {
		case next == nil:
			s.Add(testapi.Running, what+" is not ready")
		case next.IsZero():
		case !next.After(c.hooks.Now()):
			s.Add(testapi.Running, what+" fires")
		default:
			s.Plan(p, c.series(what, next))
		}
	}
}
