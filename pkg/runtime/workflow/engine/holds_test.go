package engine_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/workflowapi"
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
		"in a way that no replay shows": {func(c *dotnet.Context, charge *dotnet.Task) error {
			c.WhenAny(charge)
			return c.WhenAll(c.CreateTimer(time.Second))
		}, 11 * time.Minute, 2},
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
			_, err := env.engine().Reopen(t.Context(), "i", workflowapi.ActionRequest{})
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
			assert.Equal(t, "COMPLETED", env.status("i", 5*time.Minute), "the postponement must not run to its limit")
		})
	})
}
