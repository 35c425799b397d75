package retry_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

func failureOf(id int32) *event {
	failed := &protos.TaskFailedEvent{TaskScheduledId: id, FailureDetails: &protos.TaskFailureDetails{ErrorMessage: "outage"}}
	return &event{EventId: -1, EventType: &protos.HistoryEvent_TaskFailed{TaskFailed: failed}}
}

func TestALargeFanOutNeedsFewReplays(t *testing.T) {
	const size = 100
	for _, fanOut := range []func(...code) code{parallel, failFast} {
		r := start(t, fanOut(slices.Repeat([]code{charge}, size)...), false, "-2 +1 -0")
		for id := int32(3); id < size; id++ {
			r.turn(t, failureOf(id))
		}
		plan, err := retry.Decide(r.Instance)
		require.NoError(t, err)
		assert.Len(t, plan.Failed, size-1)
		assert.False(t, slices.ContainsFunc(plan.Failed, func(s retry.Step) bool { return s.Held }))
		assert.LessOrEqual(t, r.replays, 2)
	}
}

// holding returns an instance that holds some charges, and waits for those with the given numbers, or else for an event.
func holding(t *testing.T, size int32, awaited ...int32) *run {
	t.Helper()
	r := start(t, func(c *dotnet.Context) error {
		var needed []*dotnet.Task
		for id := range size {
			if task := c.CallActivity("charge", "1"); slices.Contains(awaited, id) {
				needed = append(needed, task)
			}
		}
		if err := c.WhenAll(needed...); err != nil {
			return err
		}
		return wait("go")(c)
	}, false, "")
	r.Attempts = make(failures.Attempts)
	for id := range size {
		r.Attempts[id] = failures.Attempt{}.Hold()
	}
	return r
}

func TestATurnFindsTheAwaitedActivitiesWithFewReplays(t *testing.T) {
	for _, c := range []struct {
		size    int32
		awaited []int32
		replays int
	}{{1000, nil, 4}, {1, []int32{0}, 2}, {8, []int32{2, 3, 7}, 64}, {10_000, []int32{9999}, 64}} {
		r := holding(t, c.size, c.awaited...)
		assert.Equal(t, c.awaited, r.release(t))
		assert.LessOrEqual(t, r.replays, c.replays, c)
	}
}

func TestEachTurnStartsSomeOfManyAwaitedActivities(t *testing.T) {
	var all []int32
	for id := range int32(200) {
		all = append(all, id)
	}
	r := holding(t, 200, all...)
	for len(r.Attempts) > 0 {
		r.replays = 0
		require.NotEmpty(t, r.release(t))
		require.LessOrEqual(t, r.replays, 64)
	}
}

func TestATurnFindsAJavaScriptFanOutThatIsAwaited(t *testing.T) {
	// Its SDK fails at the second failure of a fan-out.
	r := holding(t, 2)
	r.code = func(c *dotnet.Context) error {
		first, second := c.CallActivity("charge", "1"), c.CallActivity("charge", "1")
		failed := c.WhenAny(first, second)
		branches(c, refund)
		if failed == first {
			c.WhenAny(second)
		} else {
			c.WhenAny(first)
		}
		return errors.New("Task is already completed")
	}
	assert.Equal(t, []int32{0, 1}, r.release(t))
}

func TestATurnWithoutHoldsCostsNothing(t *testing.T) {
	r := start(t, charge, false, "")
	r.Attempts = failures.Attempts{0: {Failed: 1, Due: r.Now.Add(time.Hour)}}
	assert.Zero(t, testing.AllocsPerRun(10, func() { _, _ = retry.Awaited(r.Instance) }))
	assert.Zero(t, r.replays)
}

func TestALongHistoryIsRefusedAfterALimitedSearch(t *testing.T) {
	for events, want := range map[int]string{100: "[1]", 101: workflowapi.RefusedOvertaken} {
		r := start(t, during(charge, append(slices.Repeat([]code{wait("go")}, events), ship)...), false, "")
		for range events {
			r.play(t, "go")
		}
		r.play(t, "-1")
		assert.Equal(t, want, r.retry(t))
	}
}

func TestABackgroundActivityOutlastsALargeFanOut(t *testing.T) {
	const size = 300
	r := start(t, during(check, parallel(slices.Repeat([]code{charge}, size)...), ship), true, "")
	for id := int32(1); id <= size; id++ {
		r.turn(t, &event{EventId: -1, EventType: &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id}}})
	}
	r.turn(t, failureOf(size+1))
	r.Attempts = failures.Attempts{0: {Failed: 1, Due: r.Now.Add(time.Hour)}}
	assert.Equal(t, "[301]", r.retry(t))
	assert.Less(t, r.replays, 100)
}

func TestABackgroundActivityBesideAFallbackIsNeverHeld(t *testing.T) {
	for stalls, want := range map[bool]string{true: "[2]", false: workflowapi.RefusedOvertaken} {
		r := start(t, during(charge, catch(check, ship)), stalls, "-1 -2")
		r.Attempts = failures.Attempts{0: {Failed: 1, Due: r.Now.Add(time.Hour)}}
		assert.Equal(t, want, r.retry(t))
	}
}

func TestFixedCodeThatCatchesAFailureGetsItsActivity(t *testing.T) {
	r := start(t, parallel(charge, charge), false, "-0 +1")
	r.code = catch(parallel(charge, charge), refund)
	require.Equal(t, "[] holds [0]", r.retry(t))
	r.play(t, "next +0")
	assert.True(t, r.hasCompleted())
}

func TestAPauseOfARetryPolicyIsRefusedAfterADeadline(t *testing.T) {
	r := start(t, failFast(race(withPolicy("1"), sleep, refund), ship), false, "-0 -2 late")
	assert.Equal(t, workflowapi.RefusedOvertaken, r.retry(t))
}

func TestARerunKeepsTheFailuresOfStepsThatItCannotHold(t *testing.T) {
	for script, want := range map[string]string{"t1 -0 -2": "[2]", "-0 late": workflowapi.RefusedOvertaken} {
		t.Run(script, func(t *testing.T) {
			r := start(t, race(charge, sleep, refund), false, script)
			r.ForRerun = true
			assert.Equal(t, want, r.retry(t))
		})
	}
}
