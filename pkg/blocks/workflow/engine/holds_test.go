package engine_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

// afterRace returns a worker whose workflow "w" races a charge against a rival, sends an invoice, and then goes on with rest.
func afterRace(rival string, rest func(c *dotnet.Context, charge *dotnet.Task) error) sdk {
	workflows := dotnet.Workflows{
		"w": func(c *dotnet.Context, _ string) (string, error) {
			charge := c.CallActivity("charge", `"charge"`)
			if rival == "timer" {
				c.WhenAny(charge, c.CreateTimer(time.Second))
			} else {
				c.WhenAny(charge, c.CallActivity(rival, ""))
			}
			if err := c.WhenAll(c.CallActivity("invoice", "")); err != nil {
				return "", err
			}
			return "", rest(c, charge)
		},
		"cancel":  func(c *dotnet.Context, _ string) (string, error) { return c.Await(c.CreateTimer(time.Minute)) },
		"monitor": func(c *dotnet.Context, _ string) (string, error) { return c.Await(c.Wait("stop")) },
	}
	return func(past, news []*protos.HistoryEvent, _ replay) *protos.WorkflowResponse {
		return workflows.Turn(&protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: news})
	}
}

// failBesidePausedCharge lets the invoice of afterRace fail for good, and ends the outage once the charge's pause is over.
func (env *environment) failBesidePausedCharge(onFailure string) {
	env.outage.begin(3, onFailure)
	env.outage.policy().Retries[0].Name = "charge"
	require.NoError(env.t, env.create("w", "i"))
	require.Contains(env.t, []string{"FAILED", "STALLED"}, env.status("i", 2*time.Hour))
	env.outage.end()
}

func comeBack(c *dotnet.Context, charge *dotnet.Task) error { return c.WhenAll(charge) }

func comeBackBesideChild(c *dotnet.Context, charge *dotnet.Task) error {
	c.CallChild("monitor", "i1", "")
	return c.WhenAll(charge)
}

// comeBackUnseen waits for the charge in a way that no replay shows.
func comeBackUnseen(c *dotnet.Context, charge *dotnet.Task) error {
	c.WhenAny(charge)
	return c.WhenAll(c.Wait("go"))
}

func comeBackAfterEvent(c *dotnet.Context, charge *dotnet.Task) error {
	c.WhenAny(c.Wait("go"))
	return c.WhenAll(charge)
}

func TestAPausedLoserOfARaceGoesOnOnceTheCodeWaitsForIt(t *testing.T) {
	for name, c := range map[string]struct {
		rest func(c *dotnet.Context, charge *dotnet.Task) error
		// within is the time from the retry to the end, and charges includes the one that has failed.
		within  time.Duration
		charges int
	}{
		"the code comes back to it":      {comeBack, time.Minute, 2},
		"beside a child that never ends": {comeBackBesideChild, time.Minute, 2},
		"in a fan-out": {func(c *dotnet.Context, charge *dotnet.Task) error {
			return c.WhenAll(charge, c.CallChild("cancel", "i1", ""))
		}, 2 * time.Minute, 2},
		"the workflow ends": {func(*dotnet.Context, *dotnet.Task) error { return nil }, time.Minute, 1},
		"an activity cancels the order": {func(c *dotnet.Context, _ *dotnet.Task) error {
			return c.WhenAll(c.CallActivity("install", ""))
		}, 2 * time.Minute, 1},
		"a child cancels the order": {func(c *dotnet.Context, _ *dotnet.Task) error {
			return c.WhenAll(c.CallChild("cancel", "i1", ""))
		}, 2 * time.Minute, 1},
		"the workflow sleeps": {func(c *dotnet.Context, _ *dotnet.Task) error {
			return c.WhenAll(c.CreateTimer(time.Minute))
		}, 2 * time.Minute, 1},
	} {
		for _, rival := range []string{"timer", "reserve"} {
			for _, onFailure := range []string{"stall", "fail"} {
				t.Run(fmt.Sprint(name, "/", rival, "/", onFailure), func(t *testing.T) {
					withSDK(t, afterRace(rival, c.rest), nil, func(t *testing.T, env *environment) {
						env.failBesidePausedCharge(onFailure)
						assert.Equal(t, []string{"invoice"}, env.retry("i").Activities)
						assert.Equal(t, workflowapi.RefusedNothing, env.retry("i").Refused, "a repetition changes nothing")
						assert.Equal(t, "COMPLETED", env.status("i", c.within))
						time.Sleep(2 * time.Hour)
						assert.Equal(t, c.charges, env.runsOf("charge"))
					})
				})
			}
		}
	}
}

func TestARetryStartsAPausedLoserOfARaceThatFixedCodeWaitsFor(t *testing.T) {
	atEveryWrite(t, 1, []fault{refused, responseLost}, func(t *testing.T, arm func(*environment)) {
		var isFixed atomic.Bool
		rest := func(c *dotnet.Context, charge *dotnet.Task) error {
			if isFixed.Load() {
				return c.WhenAll(charge)
			}
			return c.WhenAll(c.Wait("never"))
		}
		withSDK(t, afterRace("timer", rest), nil, func(t *testing.T, env *environment) {
			env.failBesidePausedCharge("stall")
			env.retry("i")
			require.Equal(t, "RUNNING", env.status("i", time.Minute))
			isFixed.Store(true)
			arm(env)
			_, err := env.engine().Retry(t.Context(), "i", retry.Request{})
			require.NoError(t, err)
			assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
		})
	})
}

// retryIntoOutage retries the invoice of afterRace, which succeeds before the outage returns.
func (env *environment) retryIntoOutage() {
	env.retry("i")
	time.Sleep(time.Second)
	env.outage.failure.Store(&protos.TaskFailureDetails{ErrorType: "IOError"})
}

func TestAPausedLoserOfARaceEndsNoOtherPause(t *testing.T) {
	besidePause := func(c *dotnet.Context, charge *dotnet.Task) error {
		c.CallActivity("charge", `"other"`)
		c.WhenAny(c.CreateTimer(time.Minute))
		return c.WhenAll(charge)
	}
	withSDK(t, afterRace("timer", besidePause), nil, func(t *testing.T, env *environment) {
		env.failBesidePausedCharge("stall")
		env.retryIntoOutage()
		require.Equal(t, "RUNNING", env.status("i", 5*time.Minute))
		assert.Equal(t, []int{1, 2}, []int{env.runsOf("other"), env.runsOf("charge")})
	})
}

func TestAPausedLoserOfARaceOutlastsAnotherFailure(t *testing.T) {
	besideTimer := func(c *dotnet.Context, _ *dotnet.Task) error {
		return c.WhenAll(c.CallActivity("invoice", ""), c.CreateTimer(time.Second))
	}
	for _, onFailure := range []string{"stall", "fail"} {
		withSDK(t, afterRace("reserve", besideTimer), nil, func(t *testing.T, env *environment) {
			env.failBesidePausedCharge(onFailure)
			env.retryIntoOutage()
			require.Contains(t, []string{"FAILED", "STALLED"}, env.status("i", time.Hour))
			env.outage.end()
			assert.Equal(t, []string{"invoice"}, env.retry("i").Activities)
			assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
			assert.Equal(t, 1, env.runsOf("charge"))
		})
	}
}

func TestAPausedLoserOfARaceSurvivesEveryFault(t *testing.T) {
	atEveryWrite(t, 3, []fault{refused, responseLost, killedBefore, killedAfter, pausedBefore}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, afterRace("timer", comeBack), nil, func(t *testing.T, env *environment) {
			env.failBesidePausedCharge("stall")
			env.retry("i")
			arm(env)
			assert.Equal(t, "COMPLETED", env.status("i", 5*time.Minute))
		})
	})
}

// records returns a store that has seen nothing of the sidecar's work.
func (env *environment) records() *record.Store {
	return record.New(env.current.Load(), workflowType, record.Options{})
}

// listed returns the instances of a list.
func (env *environment) listed(list record.DueList) (all []record.Summary) {
	require.NoError(env.t, env.records().Agenda().Walk(env.t.Context(), list, func(string) bool { return true }, func(s record.Summary) bool {
		all = append(all, s)
		return true
	}))
	return all
}

func (env *environment) startHeld(id, activity string) workflowapi.Retried {
	done, err := env.engine().Retry(env.t.Context(), id, retry.Request{Start: activity})
	require.NoError(env.t, err)
	return done
}

func TestAHeldActivityIsListedUntilItIsStarted(t *testing.T) {
	besideTimer := func(c *dotnet.Context, charge *dotnet.Task) error {
		c.CreateTimer(1000 * time.Hour)
		return comeBackUnseen(c, charge)
	}
	for alarms, rest := range []func(*dotnet.Context, *dotnet.Task) error{comeBackUnseen, besideTimer} {
		for _, noIndex := range []bool{false, true} {
			withSDK(t, afterRace("timer", rest), nil, func(t *testing.T, env *environment) {
				env.noIndex.Store(noIndex)
				env.failBesidePausedCharge("fail")
				require.Empty(t, env.listed(record.ListHeld))
				retried := time.Now()
				assert.Equal(t, []string{"charge"}, env.retry("i").Held)
				time.Sleep(time.Minute)
				require.NoError(t, env.raise("i", "other", `"1"`))
				env.restart()
				require.Equal(t, "RUNNING", env.status("i", 2*time.Hour))
				assert.Len(t, env.reminders(), alarms, "a hold needs no reminder")
				assert.Len(t, env.listed(record.ListAlarms), alarms)
				held := env.listed(record.ListHeld)
				require.Len(t, held, 1)
				assert.WithinDuration(t, retried, held[0].HeldSince, time.Second)
				assert.Equal(t, 1, env.runsOf("charge"))
				env.startHeld("i", "charge")
				assert.Empty(t, env.listed(record.ListHeld))
			})
		}
	}
}

func TestOnlyItsNameStartsAnActivityWhoseWaitNoReplayShows(t *testing.T) {
	withSDK(t, afterRace("timer", comeBackUnseen), nil, func(t *testing.T, env *environment) {
		env.failBesidePausedCharge("fail")
		env.retry("i")
		require.Equal(t, "RUNNING", env.status("i", 24*time.Hour))
		assert.Contains(t, env.retry("i").Message, `the held activity "charge"; only if the workflow needs its result`)
		for _, req := range []retry.Request{{Force: true}, {Force: true, Alone: true}, {Start: "invoice"}} {
			done, err := env.engine().Retry(t.Context(), "i", req)
			require.NoError(t, err)
			assert.Equal(t, workflowapi.RefusedNothing, done.Refused, req)
		}
		assert.Equal(t, workflowapi.Retried{Status: "RUNNING", Activities: []string{"charge"}}, env.startHeld("i", "charge"))
		require.NoError(t, env.raise("i", "go", `"1"`))
		assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
		assert.Equal(t, 2, env.runsOf("charge"))
	})
}

func TestARecoveryOfACompletedInstanceLeavesOutItsHeldActivity(t *testing.T) {
	withUnawaitedStep := func(c *dotnet.Context, _ *dotnet.Task) error {
		c.CallActivity("install", `"install"`)
		return nil
	}
	withSDK(t, afterRace("timer", withUnawaitedStep), nil, func(t *testing.T, env *environment) {
		env.failBesidePausedCharge("fail")
		env.retry("i")
		require.Eventually(t, func() bool { return env.runsOf("install") == 1 }, time.Hour, time.Second)
		require.Equal(t, "COMPLETED", env.status("i", 0))
		env.restart()
		time.Sleep(time.Hour)
		assert.Equal(t, []int{2, 1}, []int{env.runsOf("install"), env.runsOf("charge")})
	})
}

func TestAnEndedInstanceKeepsItsHolds(t *testing.T) {
	for _, end := range []string{"COMPLETED", "TERMINATED"} {
		withOrder(t, "charge", time.Hour, "reserve", func(t *testing.T, env *environment) {
			env.afterOutage("w", "fail")
			time.Sleep(2 * time.Hour)
			env.retry("i")
			if end == "COMPLETED" {
				require.NoError(t, env.raise("i", "go", `"cancel"`))
			} else {
				require.NoError(t, env.engine().TerminateByForce(t.Context(), &protos.TerminateRequest{InstanceId: "i"}))
			}
			require.Equal(t, end, env.status("i", time.Hour))
			rec, err := env.records().Load(t.Context(), "i")
			require.NoError(t, err)
			attempts, err := failures.Decode(rec.Attempts)
			require.NoError(t, err)
			assert.True(t, attempts[0].Held(), end)
			assert.Empty(t, env.listed(record.ListHeld))
		})
	}
}

func TestItsNameDecidesAnActivityBesideACompensation(t *testing.T) {
	workflows := dotnet.Workflows{"w": func(c *dotnet.Context, _ string) (string, error) {
		other := c.CallActivity("install", "")
		if c.WhenAll(c.CallActivity("charge", "")) == nil {
			return "", nil
		}
		if err := c.WhenAll(c.CallActivity("repay", "")); err != nil {
			return "", err
		}
		return c.Await(other)
	}}
	withSDK(t, func(past, news []*protos.HistoryEvent, _ replay) *protos.WorkflowResponse {
		return workflows.Turn(&protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: news})
	}, nil, func(t *testing.T, env *environment) {
		env.afterOutage("w", "fail")
		assert.Regexp(t, `"install" was still running.*--start$`, env.retry("i").Message)
		assert.Equal(t, []string{"install", "repay"}, env.startHeld("i", "install").Activities)
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
	})
}

// withOrder runs a test with the workflow "w", which awaits a step until a deadline, and otherwise calls an activity.
func withOrder(t *testing.T, step string, deadline time.Duration, otherwise string, test func(*testing.T, *environment)) {
	t.Helper()
	workflows := dotnet.Workflows{"w": func(c *dotnet.Context, _ string) (string, error) {
		payment := c.CallActivity(step, `"step"`)
		if c.WhenAny(payment, c.CreateTimer(deadline)) == payment {
			return `"paid"`, c.WhenAll(payment)
		}
		if err := c.WhenAll(c.CallActivity(otherwise, "")); err != nil {
			return "", err
		}
		if answer, _ := c.Await(c.Wait("go")); answer == `"wait"` {
			return `"paid late"`, c.WhenAll(payment)
		}
		return `"canceled"`, nil
	}}
	withSDK(t, func(past, news []*protos.HistoryEvent, _ replay) *protos.WorkflowResponse {
		return workflows.Turn(&protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: news})
	}, nil, test)
}

func TestARetryAfterADeadlineRunsTheBranchOfTheDeadline(t *testing.T) {
	for _, onFailure := range []string{"stall", "fail"} {
		withOrder(t, "charge", time.Hour, "reserve", func(t *testing.T, env *environment) {
			env.afterOutage("w", onFailure)
			time.Sleep(2 * time.Hour)
			assert.Equal(t, workflowapi.Retried{Status: "RUNNING", Held: []string{"charge"}}, env.retry("i"))
			time.Sleep(time.Hour)
			require.NoError(t, env.raise("i", "go", `"cancel"`))
			assert.Equal(t, `"canceled"`, env.output("i"))
			assert.Equal(t, 1, env.runsOf("step"))
		})
	}
}

func TestAReleasedActivityJoinsItsRun(t *testing.T) {
	withOrder(t, "install", time.Second, "charge", func(t *testing.T, env *environment) {
		env.afterOutage("w", "fail")
		require.Equal(t, []string{"install"}, env.retry("i").Held)
		require.NoError(t, env.raise("i", "go", `"wait"`))
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
		assert.Equal(t, 1, env.runsOf("step"))
	})
}

func TestAHoldOutlastsTheFailureOfAnEarlierRun(t *testing.T) {
	withOrder(t, "invoice", time.Second, "charge", func(t *testing.T, env *environment) {
		env.afterOutage("w", "fail")
		require.Equal(t, []string{"invoice"}, env.retry("i").Held)
		time.Sleep(time.Second)
		env.outage.begin(3, "fail")
		time.Sleep(5 * time.Hour)
		env.outage.end()
		assert.Equal(t, 1, env.runsOf("step"))
		require.NoError(t, env.raise("i", "go", `"wait"`))
		assert.Equal(t, "COMPLETED", env.status("i", 10*time.Minute))
		assert.Equal(t, 2, env.runsOf("step"))
	})
}

// retryAsFormerRelease leaves the instance of afterRace as f2b275d0 has stored it after a retry, and restarts the sidecar.
func (env *environment) retryAsFormerRelease(reopening string, attempts func() failures.Attempts) {
	env.failBesidePausedCharge("fail")
	env.retry("i")
	require.Equal(env.t, "RUNNING", env.status("i", time.Hour))
	records := env.records()
	rec, err := records.Load(env.t.Context(), "i")
	require.NoError(env.t, err)
	stored := attempts()
	change := record.Change{Past: slices.Clone(rec.History), Attempts: stored.Encode(), Working: true}
	if due := stored.FirstDue(); !due.IsZero() {
		change.Alarm = recovery.NewAlarm(due, true)
	}
	at := slices.IndexFunc(rec.History, workflowhistory.IsReopening)
	change.Past[at] = &protos.HistoryEvent{EventId: -1, Timestamp: rec.History[at].GetTimestamp(), EventType: rec.History[at].GetEventType()}
	workflowhistory.AddField(change.Past[at], 10022, 1, []byte(reopening))
	require.NoError(env.t, records.Commit(env.t.Context(), rec, change))
	env.restart()
	require.NoError(env.t, env.engine().Recover(env.t.Context(), "i"))
}

func TestAStoredAbandonedActivityRunsOnlyOnceTheCodeWaitsForIt(t *testing.T) {
	for name, c := range map[string]struct {
		failed, charges int
	}{"it is left out": {0, 1}, "a later retry has resumed it": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			withSDK(t, afterRace("timer", comeBackAfterEvent), nil, func(t *testing.T, env *environment) {
				env.retryAsFormerRelease(`{"count":1,"abandoned":{"0":0}}`, func() failures.Attempts {
					if c.failed == 0 {
						return nil
					}
					return failures.Attempts{0: {Failed: c.failed, Exempt: c.failed}}
				})
				require.Equal(t, "RUNNING", env.status("i", 24*time.Hour))
				assert.Equal(t, c.charges, env.runsOf("charge"))
				require.NoError(t, env.raise("i", "go", `"1"`))
				assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
				assert.Equal(t, 2, env.runsOf("charge"))
			})
		})
	}
}

func TestAStoredAbandonedActivityOutlastsTheNextRetry(t *testing.T) {
	var isFixed atomic.Bool
	failsAgain := func(c *dotnet.Context, charge *dotnet.Task) error {
		c.WhenAny(c.Wait("fail"))
		if !isFixed.Load() {
			return assert.AnError
		}
		return comeBackAfterEvent(c, charge)
	}
	withSDK(t, afterRace("timer", failsAgain), nil, func(t *testing.T, env *environment) {
		env.retryAsFormerRelease(`{"count":1,"abandoned":{"0":0}}`, func() failures.Attempts { return nil })
		require.NoError(t, env.raise("i", "fail", `"1"`))
		require.Equal(t, "FAILED", env.status("i", time.Hour))
		isFixed.Store(true)
		assert.Equal(t, []string{"charge"}, env.retry("i").Held)
		env.restart()
		require.NoError(t, env.engine().Recover(t.Context(), "i"))
		require.Equal(t, "RUNNING", env.status("i", time.Hour))
		assert.Equal(t, 1, env.runsOf("charge"))
	})
}

func TestAStoredPostponementEndsOnlyAtAWait(t *testing.T) {
	for _, isLate := range []bool{false, true} {
		withSDK(t, afterRace("timer", comeBackAfterEvent), nil, func(t *testing.T, env *environment) {
			env.retryAsFormerRelease(`{"count":1}`, func() failures.Attempts {
				return failures.Attempts{0: {Failed: 1, Exempt: 1, Due: time.Now().Add(10 * time.Minute).Truncate(time.Millisecond)}}
			})
			time.Sleep(5 * time.Minute)
			assert.Equal(t, workflowapi.RefusedNothing, env.retry("i").Refused)
			require.Equal(t, 1, env.runsOf("charge"))
			if isLate {
				require.Equal(t, "RUNNING", env.status("i", time.Hour))
				require.Equal(t, 1, env.runsOf("charge"), "its time has made it a hold")
			}
			require.NoError(t, env.raise("i", "go", `"1"`))
			assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
			assert.Equal(t, 2, env.runsOf("charge"))
		})
	}
}
