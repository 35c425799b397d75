package engine_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

// withCode runs a test with the workflow "w" in a worker that imitates the .NET SDK.
func withCode(t *testing.T, code func(c *dotnet.Context) error, test func(*testing.T, *environment)) {
	t.Helper()
	workflows := dotnet.Workflows{"w": func(c *dotnet.Context, input string) (string, error) {
		if input == `"again"` {
			return "", nil
		}
		return "", code(c)
	}}
	withSDK(t, func(past, news []*protos.HistoryEvent, _ replay) *protos.WorkflowResponse {
		return workflows.Turn(&protos.WorkflowRequest{InstanceId: "i", PastEvents: past, NewEvents: news})
	}, nil, test)
}

func TestNoAttemptBeginsAfterADeadline(t *testing.T) {
	for _, state := range []string{"paused", "queued"} {
		for answer, runs := range map[string]int{`"cancel"`: 0, `"wait"`: 1} {
			t.Run(state+" "+answer, func(t *testing.T) {
				withOrder(t, "charge", time.Minute, "cancel", func(t *testing.T, env *environment) {
					env.outage.begin(3, "fail")
					env.noSlot.Store(state == "queued")
					require.NoError(t, env.create("w", "i"))
					time.Sleep(2 * time.Minute)
					before := env.runsOf("step")
					env.outage.end()
					env.noSlot.Store(false)
					time.Sleep(2 * time.Hour)
					env.restart()
					require.Equal(t, "RUNNING", env.status("i", time.Hour))
					assert.Equal(t, before, env.runsOf("step"))
					assert.Len(t, env.listed(record.ListHeld), 1)

					require.NoError(t, env.raise("i", "go", answer))
					assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
					assert.Equal(t, before+runs, env.runsOf("step"))
					assert.Empty(t, env.reminders())
				})
			})
		}
	}
}

func TestARetryDoesNotEndThePauseOfAChargeAfterItsDeadline(t *testing.T) {
	withOrder(t, "charge", time.Minute, "cancel", func(t *testing.T, env *environment) {
		env.outage.begin(3, "fail")
		require.NoError(t, env.create("w", "i"))
		time.Sleep(2 * time.Minute)
		env.outage.end()
		assert.Empty(t, env.retry("i").Activities)
		time.Sleep(2 * time.Hour)
		assert.Equal(t, 1, env.runsOf("step"))
	})
}

func TestTheQueuedLoserOfARaceEndsWithItsExecution(t *testing.T) {
	for _, continues := range []bool{false, true} {
		withCode(t, func(c *dotnet.Context) error {
			c.CallActivity("note", `"note"`)
			c.WhenAny(c.CallActivity("charge", `"charge"`), c.CreateTimer(time.Minute))
			if continues {
				c.ContinueAsNew(`"again"`)
			}
			return nil
		}, func(t *testing.T, env *environment) {
			env.noSlot.Store(true)
			require.NoError(t, env.create("w", "i"))
			require.Equal(t, "COMPLETED", env.status("i", time.Hour))
			env.noSlot.Store(false)
			time.Sleep(time.Hour)
			assert.Equal(t, map[string]int{`"note"`: 1}, env.runsByInput(), "continues: %t", continues)
		})
	}
}

func TestAnActivityThatWasNeverAwaitedKeepsItsAttempts(t *testing.T) {
	withCode(t, func(c *dotnet.Context) error {
		c.CallActivity("charge", `"charge"`)
		c.WhenAny(c.CreateTimer(time.Minute))
		return c.WhenAll(c.CallActivity("ship", ""), c.Wait("go"))
	}, func(t *testing.T, env *environment) {
		env.outage.begin(3, "fail")
		require.NoError(t, env.create("w", "i"))
		time.Sleep(2 * time.Minute)
		env.outage.end()
		time.Sleep(2 * time.Hour)
		assert.Equal(t, 2, env.runsOf("charge"))
		assert.Empty(t, env.listed(record.ListHeld))
	})
}

func TestAWarningBesideARunningActivityDoesNotRepeatIt(t *testing.T) {
	withCode(t, func(c *dotnet.Context) error {
		install := c.CallActivity("install", `"install"`)
		c.WhenAny(install, c.CreateTimer(time.Second))
		c.WhenAny(c.CallActivity("warn", ""))
		return c.WhenAll(install)
	}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "i"))
		assert.Equal(t, "COMPLETED", env.status("i", installTime+time.Second))
		assert.Equal(t, 1, env.runsOf("install"))
	})
}

func TestTheNextOwnerOfACompletedInstanceRunsOnlyWhatIsUnfinished(t *testing.T) {
	withCode(t, func(c *dotnet.Context) error {
		c.CallActivity("note", `"note"`)
		c.CallActivity("install", `"install"`)
		return nil
	}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "COMPLETED", env.status("i", installTime/2))
		env.restart()
		time.Sleep(time.Hour)
		assert.Equal(t, []int{1, 2}, []int{env.runsOf("note"), env.runsOf("install")})
		assert.Empty(t, env.reminders())
	})
}

func TestAFanOutWithAttemptsIsNotHeld(t *testing.T) {
	const size = 100
	withCode(t, func(c *dotnet.Context) error {
		var payments []*dotnet.Task
		for i := range size {
			payments = append(payments, c.CallActivity("charge", fmt.Sprint(i)))
		}
		c.WhenAny(c.CallActivity("book", ""))
		c.WhenAny(c.CallActivity("book", ""))
		return c.WhenAll(payments...)
	}, func(t *testing.T, env *environment) {
		env.outage.begin(3, "fail")
		require.NoError(t, env.create("w", "i"))
		time.Sleep(time.Minute)
		require.NoError(t, env.raise("i", "other", nil))
		env.outage.end()
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
	})
}

func TestABatchThatARetryHoldsStartsInOneTurn(t *testing.T) {
	const size = 300
	withCode(t, func(c *dotnet.Context) error {
		var payments []*dotnet.Task
		for i := range size {
			payments = append(payments, c.CallActivity("charge", fmt.Sprint(i)))
		}
		c.WhenAny(c.CreateTimer(time.Second))
		if err := c.WhenAll(c.CallActivity("repay", "")); err != nil {
			return err
		}
		return c.WhenAll(payments...)
	}, func(t *testing.T, env *environment) {
		env.afterOutage("w", "fail")
		before := env.turns.Load()
		require.Equal(t, []string{"charge"}, env.retry("i").Held)
		assert.Equal(t, "COMPLETED", env.status("i", time.Minute))
		assert.Less(t, env.turns.Load()-before, int64(size/2))
	})
}

func TestARetryPolicyBeginsNoAttemptAfterADeadline(t *testing.T) {
	for answer, runs := range map[string]int{`"cancel"`: 0, `"wait"`: 1} {
		withCode(t, func(c *dotnet.Context) error {
			payment := c.CallWithPythonRetries("charge", `"charge"`, 10, time.Hour)
			if c.WhenAny(payment, c.CreateTimer(time.Minute)) == payment {
				return nil
			}
			if err := c.WhenAll(c.CallActivity("cancel", "")); err != nil {
				return err
			}
			if answer, _ := c.Await(c.Wait("go")); answer == `"wait"` {
				return c.WhenAll(payment)
			}
			return nil
		}, func(t *testing.T, env *environment) {
			assert.Zero(t, env.chargesAfterOutage())
			require.NoError(t, env.raise("i", "go", answer))
			assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
			assert.Equal(t, 1+runs, env.runsOf("charge"))
		})
	}
}

func TestARetryPolicyGoesOnUnlessTheCodeHasLeftItsCall(t *testing.T) {
	for name, isAwaited := range map[string]bool{"after a warning": true, "in the background": false} {
		withCode(t, func(c *dotnet.Context) error {
			payment := c.CallWithPythonRetries("charge", `"charge"`, 10, time.Hour)
			race := []*dotnet.Task{c.CreateTimer(time.Minute)}
			if isAwaited {
				race = append(race, payment)
			}
			if c.WhenAny(race...) == payment {
				return nil
			}
			c.WhenAny(c.CallActivity("warn", ""))
			if isAwaited {
				return c.WhenAll(payment)
			}
			return c.WhenAll(c.Wait("go"))
		}, func(t *testing.T, env *environment) {
			assert.Equal(t, 1, env.chargesAfterOutage(), name)
		})
	}
}

// chargesAfterOutage starts "w", fails its charge for two minutes without activityRetries, and counts the later runs of that charge.
func (env *environment) chargesAfterOutage() int {
	env.t.Helper()
	env.outage.failure.Store(&protos.TaskFailureDetails{ErrorMessage: "outage"})
	require.NoError(env.t, env.create("w", "i"))
	time.Sleep(2 * time.Minute)
	env.outage.end()
	time.Sleep(3 * time.Hour)
	return env.runsOf("charge") - 1
}

func TestTheQueuedLoserOfARaceAgainstAStepIsHeld(t *testing.T) {
	for name, c := range map[string]struct {
		comesBack bool
		runs      int
	}{"it is left": {}, "it is awaited later": {comesBack: true, runs: 1}} {
		withCode(t, func(ctx *dotnet.Context) error {
			charge := ctx.CallActivity("charge", `"charge"`)
			if ctx.WhenAny(charge, ctx.CallChild("w", "credit", `"again"`)) == charge {
				return nil
			}
			ctx.WhenAny(ctx.CreateTimer(time.Hour))
			if c.comesBack {
				return ctx.WhenAll(charge)
			}
			return nil
		}, func(t *testing.T, env *environment) {
			assert.Equal(t, c.runs, env.chargesAfterDelay("queued"), name)
			assert.Equal(t, "COMPLETED", env.status("i", 0), name)
		})
	}
}

// orderWithDeadline ends if its charge takes more than a minute.
func orderWithDeadline(c *dotnet.Context) error {
	c.WhenAny(c.CallActivity("charge", `"charge"`), c.CreateTimer(time.Minute))
	return nil
}

func TestRecoverySendsNoChargeWhoseDeadlineHasPassed(t *testing.T) {
	withCode(t, func(c *dotnet.Context) error {
		c.CallActivity("note", `"note"`)
		return orderWithDeadline(c)
	}, func(t *testing.T, env *environment) {
		env.noSlot.Store(true)
		require.NoError(t, env.create("w", "i"))
		time.Sleep(time.Second)
		env.current.Load().dead.Store(true)
		time.Sleep(time.Hour)
		env.noSlot.Store(false)
		env.restart()
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
		assert.Equal(t, map[string]int{`"note"`: 1}, env.runsByInput())
	})
}

func TestRecoverySendsNoChargeThatAnEarlierReleaseHasLeftOpen(t *testing.T) {
	withCode(t, orderWithDeadline, func(t *testing.T, env *environment) {
		// Without replays, the turn holds nothing, as in that release.
		var hasFired atomic.Bool
		env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
			if hasFired.Load() && env.noSlot.Load() {
				return errInjected
			}
			for _, a := range res.GetActions() {
				hasFired.Store(a.GetCompleteWorkflow() != nil)
			}
			return nil
		}
		env.noSlot.Store(true)
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "COMPLETED", env.status("i", time.Hour))
		env.current.Load().dead.Store(true)
		env.noSlot.Store(false)
		env.restart()
		time.Sleep(time.Hour)
		assert.Empty(t, env.runsByInput())
		assert.Empty(t, env.reminders())
	})
}
