package testclock_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// script is a process whose responses a test makes up.
type script struct {
	mu      sync.Mutex
	probes  int
	respond func(probe int, p testapi.Probe, now time.Time, s *testapi.Status)
	mode    *testapi.Mode
	world   *testapi.World
}

func (p *script) Probe(_ context.Context, probe testapi.Probe, s *testapi.Status) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probes++
	// The clock steps by wall time. The monotonic reading is ahead of that if the thread was preempted between the two
	// readings, and a timer would then take several steps to fire.
	p.respond(p.probes, probe, p.mode.Now().Round(0), s)
}

func start(t *testing.T, p *script) *testclock.Clock {
	t.Helper()
	dir := t.TempDir()
	w, err := testapi.Create(dir)
	require.NoError(t, err)
	t.Cleanup(w.Close)
	p.world = w
	p.mode, err = testapi.Join(dir)
	require.NoError(t, err)
	stop, err := p.mode.Serve("shop", p)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, stop()) })
	return testclock.New(w)
}

// Work can pass from a process that is asked late to one that was asked early, so that a round sees none.
func TestQuietNeedsTwoEqualRounds(t *testing.T) {
	p := &script{respond: func(probe int, _ testapi.Probe, _ time.Time, s *testapi.Status) {
		if s.Count = uint64(min(probe, 5)); probe == 6 {
			s.Add(testapi.Running, "late work runs")
		}
	}}
	require.NoError(t, start(t, p).Quiet(t.Context(), time.Minute))
	p.mu.Lock()
	defer p.mu.Unlock()
	assert.Equal(t, 8, p.probes)
}

func TestQuietNamesEndlessShortWork(t *testing.T) {
	c := start(t, &script{respond: func(probe int, _ testapi.Probe, _ time.Time, s *testapi.Status) { s.Count = uint64(probe) }})
	assert.EqualError(t, c.Quiet(t.Context(), 0), "not idle after 0s: new calls or events keep coming")
}

func TestAdvanceSaysHowFarItGot(t *testing.T) {
	due := time.Now().Add(24 * time.Hour)
	c := start(t, &script{respond: func(_ int, _ testapi.Probe, now time.Time, s *testapi.Status) {
		if s.Due(due); !due.After(now) {
			s.Add(testapi.Running, "the job\nhangs")
		}
	}})
	_, err := c.Jump(t.Context(), 48*time.Hour, 0)
	require.ErrorIs(t, err, testclock.ErrBusy)
	assert.Regexp(t, `^the clock has advanced by 2[34]h\S+ of 48h0m0s: not idle after 0s:\n  app shop: the job\\nhangs\nTo advance without waiting for some of this work, .* except$`, err.Error())
	assert.WithinDuration(t, due, c.Now(), time.Hour)
}

func TestExceptTakesAnyPartOfALine(t *testing.T) {
	c := start(t, &script{respond: func(_ int, _ testapi.Probe, _ time.Time, s *testapi.Status) {
		s.Add(testapi.Running, "the job\nhangs")
	}})
	for _, part := range []string{"hangs", "app shop", `app shop: the job\nhangs`} {
		assert.NoError(t, advance(t, c, time.Hour, 0, part), part)
	}
	assert.ErrorIs(t, advance(t, c, time.Hour, 0, "app mail"), testclock.ErrBusy)
}

func TestExceptWaitsForAnActivityOnItsWayOnlyWithTimeLimits(t *testing.T) {
	var limits atomic.Bool
	c := start(t, &script{respond: func(_ int, _ testapi.Probe, _ time.Time, s *testapi.Status) {
		s.Add(testapi.Workflow, "the activity charge runs")
		s.InTransit, s.TimeLimits = true, limits.Load()
	}})
	require.NoError(t, advance(t, c, time.Hour, 0, "activity"))
	limits.Store(true)
	assert.ErrorContains(t, advance(t, c, time.Hour, 0, "activity"), "app shop: an activity has just been scheduled")
}

// looping has a timer that is due in an hour, and sets a new one whenever that has fired.
func looping(describe func(testapi.Probe, *testapi.Status)) *script {
	var due time.Time
	return &script{respond: func(_ int, p testapi.Probe, now time.Time, s *testapi.Status) {
		if !due.After(now) {
			due = now.Add(time.Hour)
		}
		s.Plan(p, testapi.Series{Name: func() string { return "the loop" }, First: due, Next: func(time.Time, uint32) (time.Time, bool) { return time.Time{}, false }})
		describe(p, s)
	}}
}

func TestJumpEndsAtItsLimit(t *testing.T) {
	c := start(t, looping(func(testapi.Probe, *testapi.Status) {}))
	c.LimitSteps(5)
	require.NoError(t, advance(t, c, 5*time.Hour+30*time.Minute, time.Minute))
	_, err := c.Jump(t.Context(), 6*time.Hour, time.Minute)
	require.ErrorIs(t, err, testclock.ErrTooMany)
	assert.ErrorContains(t, err, " of 6h0m0s: too many firings: the advance has stopped after 5 due times, and the loop is due next")
	assert.Equal(t, 10*time.Hour, c.Offset().Round(time.Hour))
}

// skipToLimit skips time until the limit of 5 steps ends that.
func skipToLimit(t *testing.T, describe func(testapi.Probe, *testapi.Status)) {
	t.Helper()
	c := start(t, looping(describe))
	c.LimitSteps(5)
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	var warning error
	c.SkipTime(ctx, func(err error) {
		warning = err
		stop()
	})
	require.ErrorIs(t, warning, testclock.ErrTooMany)
	assert.ErrorContains(t, warning, "they have not ended after 5 due times, and the loop is due next")
	assert.Equal(t, 5*time.Hour, c.Offset().Round(time.Hour))
}

func TestSkipEndsAtItsLimit(t *testing.T) {
	skipToLimit(t, func(_ testapi.Probe, s *testapi.Status) { s.Waiters, s.Timers = 1, 1 })
}

func TestSkipSendsBatchesOnABusyMachine(t *testing.T) {
	sent := false
	skipToLimit(t, func(p testapi.Probe, s *testapi.Status) {
		s.Waiters, s.Timers = 1, 1
		if sent = sent || p.Flush; !sent {
			time.Sleep(testclock.HoldAtMost)
			s.Add(testapi.Collected, "an event waits for more")
		}
	})
}

func TestSkipLetsTheTestRaiseAnEvent(t *testing.T) {
	start := time.Now()
	skipToLimit(t, func(_ testapi.Probe, s *testapi.Status) { s.Waiters = 1 })
	assert.GreaterOrEqual(t, time.Since(start), testclock.CallPatience)
}

// In the middle of a jump, some processes have the new time and others do not.
func TestOldProbeStartsNothing(t *testing.T) {
	p := &script{respond: func(int, testapi.Probe, time.Time, *testapi.Status) { t.Error("the part is asked") }}
	c := start(t, p)
	all, err := p.world.Processes()
	require.NoError(t, err)
	require.NoError(t, p.world.Call(t.Context(), all[0], testapi.ClockPath, time.Hour, nil))
	assert.ErrorIs(t, c.Quiet(t.Context(), 0), testclock.ErrBusy)
}

func TestJoinRefusesAnotherDirectory(t *testing.T) {
	_, err := testapi.Join(t.TempDir())
	assert.ErrorContains(t, err, `DAPR_TEST_WORLD does not name the directory of a running "dapr test"`)
}

// ticking has a job for every second from the time start on, and counts its firings.
func ticking(start time.Time, fired *atomic.Int32, describe func(time.Time, *testapi.Status)) *script {
	due := start
	after := func(t time.Time) (time.Time, bool) { return t.Add(time.Second - t.Sub(start)%time.Second), true }
	return &script{respond: func(_ int, p testapi.Probe, now time.Time, s *testapi.Status) {
		describe(now, s)
		if now.Before(start) { // another job will create it
			s.Due(start)
			return
		}
		if !due.After(now) {
			fired.Add(1)
			due, _ = after(now)
		}
		s.Plan(p, testapi.Series{
			Name: func() string { return "the tick" }, First: due, After: after, Postpone: func(to time.Time) { due = to },
			Next: func(t time.Time, _ uint32) (time.Time, bool) { return after(t) },
		})
	}}
}

func TestJumpSkipsAJobThatItHasStarted(t *testing.T) {
	var fired atomic.Int32
	c := start(t, ticking(time.Now().Add(time.Hour), &fired, func(time.Time, *testapi.Status) {}))
	c.LimitSteps(5)
	skipped, err := c.Jump(t.Context(), 720*time.Hour, time.Minute)
	require.NoError(t, err)
	assert.Equal(t, testclock.Skipped{Names: []string{"the tick of app shop"}, Count: 1}, skipped)
	assert.Equal(t, 720*time.Hour, c.Offset())
	assert.Greater(t, fired.Load(), int32(4))
}

func TestJumpRefusesTooManySingleFirings(t *testing.T) {
	c := start(t, &script{respond: func(_ int, _ testapi.Probe, _ time.Time, s *testapi.Status) {
		s.Firings, s.Busiest, s.BusiestFirings = testapi.MaxFirings+1, "the job once", 1
	}})
	_, err := c.Jump(t.Context(), time.Hour, time.Minute)
	require.ErrorIs(t, err, testclock.ErrTooMany)
	assert.ErrorContains(t, err, "the clock has not advanced: too many firings: more than 10000 jobs, reminders and timers are due, such as the job once")
}

func TestSkipTimePassesAFrequentJob(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	timer := time.Now().Add(720 * time.Hour)
	c := start(t, ticking(time.Now(), new(atomic.Int32), func(now time.Time, s *testapi.Status) {
		if !now.Before(timer) {
			stop()
			return
		}
		s.Waiters, s.Timers = 1, 1
		s.Due(timer)
		s.TimerDue(timer)
	}))
	c.LimitSteps(5)
	var warnings []string
	c.SkipTime(ctx, func(err error) { warnings = append(warnings, err.Error()) })
	assert.Equal(t, []string{"To stay within 10000 firings, all but the last due firing were skipped for the tick of app shop"}, warnings)
	assert.Equal(t, 720*time.Hour, c.Offset().Round(time.Hour))
}

// advance jumps, for a test that does not ask what is skipped.
func advance(t *testing.T, c *testclock.Clock, by, timeout time.Duration, except ...string) error {
	t.Helper()
	_, err := c.Jump(t.Context(), by, timeout, except...)
	return err
}
