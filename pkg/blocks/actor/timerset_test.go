package actor

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// clockwork has timers on a clock that the test moves.
type clockwork struct {
	*timers
	t     *testing.T
	clock *clocktesting.FakeClock
	fired chan string
}

func newClockwork(t *testing.T) *clockwork {
	t.Helper()
	c := &clockwork{t: t, clock: clocktesting.NewFakeClock(time.Now()), fired: make(chan string, 100)}
	c.timers = newTimers(c.clock, func(_ context.Context, t *timer) { c.fired <- t.firing.name + t.firing.callback })
	t.Cleanup(c.close)
	return c
}

func (c *clockwork) start(id, name, callback, dueTime, period string) error {
	plan, err := schedule.ForTimer(dueTime, period, "", c.clock.Now())
	require.NoError(c.t, err)
	return c.add(&timer{actor: Ref{Type: "T", ID: id}, firing: firing{name: name, callback: callback}, plan: plan})
}

// step moves the clock when every timer waits for it, and returns the next firing.
func (c *clockwork) step(d time.Duration) string {
	require.Eventually(c.t, func() bool { return c.clock.Waiters() == c.counts()["T"] }, time.Minute, time.Millisecond)
	c.clock.Step(d)
	return <-c.fired
}

func TestTimerRepeatsAndLeavesOutMissedFirings(t *testing.T) {
	c := newClockwork(t)
	require.NoError(t, c.start("a", "tick", "", "", "R3/PT1M"))
	require.Equal(t, "tick", <-c.fired)
	require.Equal(t, "tick", c.step(time.Hour))
	require.Equal(t, "tick", c.step(time.Minute))
	require.Eventually(t, func() bool { return len(c.counts()) == 0 }, time.Minute, time.Millisecond)
	require.Empty(t, c.fired)
}

func TestReplacedAndRemovedTimersDoNotFire(t *testing.T) {
	c := newClockwork(t)
	require.NoError(t, c.start("a", "tick", "-old", "1s", ""))
	require.NoError(t, c.start("a", "gone", "", "1s", ""))
	require.NoError(t, c.start("b", "moved", "", "1s", ""))
	require.NoError(t, c.start("a", "tick", "-new", "2s", ""))
	c.remove(Ref{Type: "T", ID: "a"}, "gone")
	c.removeAll(func(r Ref) bool { return r.ID == "b" })
	require.Equal(t, map[string]int{"T": 1}, c.counts())
	require.Equal(t, "tick-new", c.step(time.Minute))
	c.close()
	require.Empty(t, c.fired)
	require.Zero(t, c.bytes)
}

func TestTimersHaveLimits(t *testing.T) {
	c := newClockwork(t)
	c.maxCount, c.maxBytes = 2, 20
	require.NoError(t, c.start("a", "1", "", "1h", ""))
	require.ErrorContains(t, c.start("a", "2", "a long name of a callback", "1h", ""), "keep large data in the actor's state")
	require.NoError(t, c.start("a", "2", "", "1h", ""))
	require.ErrorContains(t, c.start("a", "3", "", "1h", ""), "2 timers, which is the limit")
	require.NoError(t, c.start("a", "2", "", "2h", ""), "a replacement needs no room")
	c.remove(Ref{Type: "T", ID: "a"}, "1")
	require.NoError(t, c.start("a", "3", "", "1h", ""))
}

func TestDueTimersWaitWithoutGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t)
		var fired atomic.Int64
		release := make(chan struct{})
		c.fire = func(context.Context, *timer) {
			fired.Add(1)
			<-release
		}
		for i := range maxFiringTimers + 100 {
			require.NoError(t, c.start(strconv.Itoa(i), "expire", "", "", ""))
		}
		synctest.Wait()
		atOnce := fired.Load()
		close(release)
		synctest.Wait()
		require.EqualValues(t, maxFiringTimers, atOnce)
		require.EqualValues(t, maxFiringTimers+100, fired.Load())
		require.Empty(t, c.counts())
	})
}
