package engine_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// assertStillFailed checks that the instance "i" looks as it did before, and has no work.
func (env *environment) assertStillFailed(before *protos.WorkflowState) {
	require.Equal(env.t, "FAILED", env.status("i", time.Hour))
	assert.True(env.t, proto.Equal(before, env.get("i")))
	rec, err := env.engine().Load(env.t.Context(), "i")
	require.NoError(env.t, err)
	assert.False(env.t, rec.Summary().Working)
	env.assertAtRest()
}

func TestARetryGetsEachLateEventOnce(t *testing.T) {
	atEveryWrite(t, 2, []fault{refused, responseLost, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, following("charge wait wait"), func(t *testing.T, env *environment) {
			env.afterOutage("w", "fail")
			before := env.get("i")
			arm(env)
			for _, data := range []string{`"1"`, `"1"`, `"2"`} {
				insist(t, func() error {
					effect, err := env.engine().DeliverEvent(t.Context(), &protos.RaiseEventRequest{InstanceId: "i", Name: "go", Input: text(data)}, data)
					assert.True(t, err != nil || effect == engine.AfterEnd)
					return err
				})
			}
			require.NoError(t, env.suspend("i"))
			env.assertStillFailed(before)
			insist(t, func() error {
				_, err := env.engine().Retry(t.Context(), "i", retry.Request{})
				return err
			})
			require.Equal(t, "COMPLETED", env.status("i", time.Minute))
			assert.Equal(t, `"charge,1,2"`, env.output("i"))
		})
	})
}

func TestARetryGetsAnEventThatArrivedDuringTheFailingTurn(t *testing.T) {
	withSDK(t, goSDK, following("charge wait"), func(t *testing.T, env *environment) {
		env.respond = func(context.Context, *protos.WorkflowResponse) error {
			if env.turns.Load() == 2 {
				assert.NoError(t, env.raise("i", "go", `"1"`))
			}
			return nil
		}
		env.afterOutage("w", "fail")
		env.assertStillFailed(env.get("i"))
		_, _, err := env.engine().RerunFromFailure(t.Context(), "i", "", false)
		require.ErrorContains(t, err, "would miss an event")
		require.Empty(t, env.retry("i").Message)
		assert.Equal(t, `"charge,1"`, env.output("i"))
	})
}

func TestARetryNeedsNoChildThatHasSucceededLate(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.afterOutage("besideChild", "fail")
		env.assertStillFailed(env.get("i"))
		_, err := env.engine().Purge(t.Context(), "i1", engine.PurgeOptions{})
		require.NoError(t, err)
		require.Empty(t, env.retry("i").Message)
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
		assert.Equal(t, 1, env.runsOf("late"))
	})
}

func TestARetryContinuesPastABackgroundActivityThatHasFailedLate(t *testing.T) {
	withEachSDK(t, relatives(), func(t *testing.T, env *environment) {
		env.afterOutage("background", "fail")
		env.assertStillFailed(env.get("i"))
		require.Equal(t, workflowapi.Retried{Status: "RUNNING", Activities: []string{"charge"}, Held: []string{"invoice"}}, env.retry("i"))
		assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
		assert.Equal(t, []int{1, 2, 2}, []int{env.runsOf("reserve i"), env.runsOf("charge i"), env.runsOf("invoice i")})
	})
}

func TestALateFailureWithAttemptsLeftNeverReachesTheWorkflow(t *testing.T) {
	withSDK(t, goSDK, relatives(), func(t *testing.T, env *environment) {
		env.outage.begin(1, "fail")
		env.outage.settings.Store(failures.Policy{Retries: []resource.ActivityRetry{{Name: "invoice", MaxAttempts: new(3)}}})
		require.NoError(t, env.create("background", "i"))
		require.Equal(t, "FAILED", env.status("i", time.Hour))
		rec, err := env.engine().Load(t.Context(), "i")
		require.NoError(t, err)
		assert.Empty(t, rec.Inbox)
	})
}

func TestARetryContinuesTheAttemptsOfABackgroundActivity(t *testing.T) {
	for name, c := range map[string]struct {
		charges      int // With jitter, an attempt begins every 0.75 seconds. Each invoice takes installTime.
		invoicePause time.Duration
		invoices     int
	}{
		"its first attempt fails late": {1, time.Hour, 2},
		"it pauses at the failure":     {100, time.Hour, 2},
		"its last attempt fails late":  {100, time.Millisecond, 3},
	} {
		t.Run(name, func(t *testing.T) {
			withEachSDK(t, relatives(), func(t *testing.T, env *environment) {
				env.outage.begin(1, "fail")
				env.outage.settings.Store(failures.Policy{Retries: []resource.ActivityRetry{
					{Name: "charge", MaxAttempts: &c.charges, MaxInterval: resource.Duration(time.Second)},
					{Name: "invoice", MaxAttempts: new(2), Interval: resource.Duration(c.invoicePause)},
				}})
				require.NoError(t, env.create("background", "i"))
				require.Equal(t, "FAILED", env.status("i", 10*time.Minute))
				env.assertStillFailed(env.get("i"))
				env.outage.end()
				env.restart()
				require.Empty(t, env.retry("i").Message)
				assert.Equal(t, "COMPLETED", env.status("i", 10*time.Minute))
				assert.Equal(t, c.invoices, env.runsOf("invoice i"))
			})
		})
	}
}

func TestALostEventOrATerminationRefusesARetry(t *testing.T) {
	for _, c := range []struct {
		want string
		act  func(*environment) error
	}{
		{"terminated", func(env *environment) error { return env.terminateAll("i") }},
		{"no room", func(env *environment) error { return env.raise("i", "go", strings.Repeat("1", 1<<20)) }},
		{"no room", func(env *environment) error {
			env.maxRow.Store(maxRow)
			return env.raise("i", "go", tooLong)
		}},
	} {
		withSDK(t, goSDK, following("charge wait"), func(t *testing.T, env *environment) {
			env.afterOutage("w", "fail")
			before := env.get("i")
			require.NoError(t, env.raise("i", "go", `"old"`))
			require.NoError(t, c.act(env))
			env.assertStillFailed(before)
			assert.Contains(t, env.retry("i").Message, c.want)

			require.NoError(t, env.create("w", "i"))
			require.NoError(t, env.raise("i", "go", `"new"`))
			assert.Equal(t, `"charge,new"`, env.output("i"), "the next instance inherits nothing")
		})
	}
}

func TestOnlyARequestThatSaysSoGivesUp(t *testing.T) {
	withSDK(t, goSDK, following("charge"), func(t *testing.T, env *environment) {
		env.intercept = func(ctx context.Context, c host.Call, deliver func(context.Context) (*app.Response, error)) (*app.Response, error) {
			if c.Request.Path == "Retry" {
				c.Request.Data = nil
			}
			return deliver(ctx)
		}
		env.afterOutage("w", "stall")
		_, err := env.engine().GiveUp(t.Context(), "i")
		assert.Equal(t, codes.Unimplemented, status.Code(err))
		assert.Equal(t, "STALLED", env.status("i", time.Minute))
	})
}
