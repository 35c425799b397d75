package engine_test

import (
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

type outage struct {
	settings atomic.Value
	failure  atomic.Pointer[protos.TaskFailureDetails]
}

func (o *outage) policy() failures.Policy {
	p, _ := o.settings.Load().(failures.Policy)
	return p
}

// begin makes "charge" fail. Its pauses last from half an hour to an hour.
func (o *outage) begin(maxAttempts int, action string) {
	o.settings.Store(failures.Policy{
		Retries:   []resource.ActivityRetry{{MaxAttempts: &maxAttempts, Interval: resource.Duration(time.Hour), Except: []string{"Declined"}}},
		OnFailure: []resource.FailureRule{{Action: action, Except: []string{"Declined"}}},
	})
	o.failure.Store(&protos.TaskFailureDetails{ErrorType: "IOError", ErrorMessage: "the bank is down"})
}

func (o *outage) end() { o.failure.Store(nil) }

// runsOf counts the runs of an activity of following.
func (env *environment) runsOf(input string) int {
	env.mu.Lock()
	defer env.mu.Unlock()
	return env.ran[strconv.Quote(input)]
}

func (env *environment) taskFailures(id string) []*protos.HistoryEvent {
	return slices.DeleteFunc(env.history(id), func(e *protos.HistoryEvent) bool { return e.GetTaskFailed() == nil })
}

func TestAPausedActivityHasOnlyAnAlarm(t *testing.T) {
	withEachSDK(t, following("a charge b"), func(t *testing.T, env *environment) {
		env.outage.begin(3, "fail")
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "RUNNING", env.status("i", 20*time.Minute))
		assert.Equal(t, []string{"i attempt"}, env.jobNames())
		assert.Zero(t, env.engine().Count(workflowType))

		env.restart()
		require.NoError(t, env.engine().Recover(t.Context(), "i"))
		time.Sleep(time.Minute)
		assert.Equal(t, 1, env.runsOf("charge"), "recovery keeps the pause")

		env.outage.end()
		assert.Equal(t, `"a,charge,b"`, env.output("i"))
		assert.Equal(t, []int{1, 2}, []int{env.runsOf("a"), env.runsOf("charge")})
		assert.Empty(t, env.taskFailures("i"))
		assert.Empty(t, env.reminders())
		env.mu.Lock()
		defer env.mu.Unlock()
		assert.NotContains(t, env.rows, "i||attempts")
	})
}

func TestDamagedAttemptsAreLoggedAndBeginAgain(t *testing.T) {
	withSDK(t, goSDK, following("charge"), func(t *testing.T, env *environment) {
		env.outage.begin(3, "fail")
		require.NoError(t, env.create("w", "i"))
		time.Sleep(20 * time.Minute)
		env.mu.Lock()
		env.rows["i||attempts"] = state.Item{Data: []byte{9}}
		env.mu.Unlock()
		env.restart()
		assert.Equal(t, "FAILED", env.status("i", 5*time.Hour))
		assert.Equal(t, 4, env.runsOf("charge"))
		assert.Regexp(t, "stored attempts .* instance=i .*unknown version 9", env.log.String())
	})
}

func TestAttemptsAndRetriesSurviveEveryFault(t *testing.T) {
	atEveryWrite(t, 10, []fault{refused, responseLost, killedBefore, killedAfter, pausedBefore}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, sdks["Go"], following("wait charge"), func(t *testing.T, env *environment) {
			env.outage.begin(3, "stall")
			env.outage.policy().Retries[0].MaxInterval = resource.Duration(20 * time.Second)
			require.NoError(t, env.create("w", "i"))
			require.NoError(t, env.raise("i", "go", `"1"`))
			arm(env)
			require.Equal(t, "STALLED", env.status("i", 5*time.Minute))
			assert.Contains(t, []int{3, 4}, env.runsOf("charge"), "a kill repeats at most one attempt")

			env.outage.end()
			if _, err := env.tryRetry("i"); err != nil {
				require.NotEqual(t, codes.FailedPrecondition, status.Code(err))
				_, _ = env.tryRetry("i") // The first call may have had its effect.
			}
			assert.Equal(t, "COMPLETED", env.status("i", 3*time.Minute))
			assert.Empty(t, env.taskFailures("i"))
		})
	})
}

func TestARepeatedFailureUsesNoAttempt(t *testing.T) {
	withSDK(t, sdks["Go"], following("charge"), func(t *testing.T, env *environment) {
		env.outage.begin(3, "fail")
		require.NoError(t, env.create("w", "i"))
		// The first failure arrives again after a minute, and its delivery lasts beyond the start of the second attempt.
		env.losesNextResponse.Store(true)
		time.Sleep(time.Second)
		_, err := env.tryRetry("i")
		require.NoError(t, err)
		time.Sleep(time.Second)
		assert.Equal(t, 2, env.runsOf("charge"))
		assert.Equal(t, "RUNNING", env.status("i", 20*time.Minute))
		assert.Equal(t, "FAILED", env.status("i", time.Hour))
		assert.Equal(t, 3, env.runsOf("charge"))
		assert.Len(t, env.taskFailures("i"), 1)
	})
}

func TestAnExceptedErrorIsNeitherRetriedNorStalled(t *testing.T) {
	withEachSDK(t, following("charge"), func(t *testing.T, env *environment) {
		env.outage.begin(3, "stall")
		env.outage.failure.Store(&protos.TaskFailureDetails{ErrorType: "shop.Declined", ErrorMessage: "no funds"})
		require.NoError(t, env.create("w", "i"))
		assert.Equal(t, "FAILED", env.status("i", time.Second))
		assert.Equal(t, 1, env.runsOf("charge"))
	})
}

func TestPausesShareTheAlarmWithTimersAndObeyASuspension(t *testing.T) {
	workflows := map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		charge := c.CallActivity("charge", task.WithActivityInput("charge"))
		return nil, errors.Join(c.CreateTimer(time.Minute).Await(nil), c.CallActivity("a", task.WithActivityInput("a")).Await(nil), charge.Await(nil))
	}}
	withSDK(t, sdks["Go"], workflows, func(t *testing.T, env *environment) {
		env.outage.begin(2, "fail")
		require.NoError(t, env.create("w", "i"))
		time.Sleep(2 * time.Minute)
		assert.Equal(t, 1, env.runsOf("a"))
		require.NoError(t, env.engine().Suspend(t.Context(), &protos.SuspendRequest{InstanceId: "i"}))
		time.Sleep(time.Hour)
		assert.Equal(t, 1, env.runsOf("charge"))
		env.outage.end()
		require.NoError(t, env.engine().Resume(t.Context(), &protos.ResumeRequest{InstanceId: "i"}))
		assert.Equal(t, "COMPLETED", env.status("i", time.Second))
	})
}

func TestAWriteThatDropsThePausesLosesNoActivity(t *testing.T) {
	for _, keepsAlarm := range []bool{false, true} {
		withSDK(t, sdks["Go"], following("charge"), func(t *testing.T, env *environment) {
			env.outage.begin(2, "fail")
			require.NoError(t, env.create("w", "i"))
			time.Sleep(time.Minute)
			older := record.New(env.current.Load(), workflowType, record.Options{})
			rec, err := older.Load(t.Context(), "i")
			require.NoError(t, err)
			c := record.Change{Attempts: []byte{}}
			if keepsAlarm {
				c.Alarm = rec.Summary().Alarm
			}
			require.NoError(t, older.Commit(t.Context(), rec, c))
			env.outage.end()
			assert.Equal(t, "COMPLETED", env.status("i", time.Hour))
		})
	}
}

func TestARetryContinuesAChildWhoseParentWaits(t *testing.T) {
	workflows := following("a charge wait")
	workflows["parent"] = func(c *task.WorkflowContext) (any, error) {
		var out string
		err := c.CallChildWorkflow("w", task.WithChildWorkflowInstanceID("i")).Await(&out)
		return out, err
	}
	withEachSDK(t, workflows, func(t *testing.T, env *environment) {
		env.outage.begin(2, "stall")
		require.NoError(t, env.create("parent", "p"))
		require.Equal(t, "STALLED", env.status("i", 61*time.Minute))
		assert.Regexp(t, `Uncaught error \(.*the bank is down`, env.stallOf("i"))
		turns, reads := env.turns.Load(), env.reads.Load()
		time.Sleep(twoRetries)
		assert.Equal(t, reads, env.reads.Load())
		require.NoError(t, env.raise("i", "go", `"1"`))
		assert.Equal(t, turns, env.turns.Load())

		done, err := env.tryRetry("i")
		require.NoError(t, err)
		assert.Equal(t, workflowapi.Retried{Status: "RUNNING", Activities: []string{"charge"}}, done)
		assert.Equal(t, "RUNNING", env.status("i", time.Minute), "a retry grants all attempts again")
		env.outage.end()
		assert.Equal(t, `"a,charge,1"`, env.output("p"))
		assert.Equal(t, []int{1, 4}, []int{env.runsOf("a"), env.runsOf("charge")})
	})
}

func TestFixedCodeContinuesAStalledInstance(t *testing.T) {
	for _, bad := range []map[string]task.Workflow{nil, following("throw"), following("a throw")} {
		withEachSDK(t, bad, func(t *testing.T, env *environment) {
			env.outage.begin(1, "stall")
			require.NoError(t, env.create("w", "i"))
			require.Equal(t, "STALLED", env.status("i", time.Minute))
			_, err := env.tryRetry("i")
			require.Equal(t, codes.Aborted, status.Code(err))
			if bad == nil {
				require.ErrorContains(t, err, "its code still fails with")
			}
			time.Sleep(time.Minute)
			env.deploy(following("a b"))
			assert.Equal(t, "COMPLETED", env.status("i", 5*time.Second))
			assert.Equal(t, 1, env.runsOf("a"))
		})
	}
}

func TestAStalledChildIsNotAdvisedToBeRerun(t *testing.T) {
	workflows := map[string]task.Workflow{
		"parent": func(c *task.WorkflowContext) (any, error) {
			return nil, c.CallChildWorkflow("w", task.WithChildWorkflowInstanceID("i")).Await(nil)
		},
		"w": func(c *task.WorkflowContext) (any, error) {
			return nil, errors.Join(c.CallActivity("charge").Await(nil), c.CallActivity("compensate").Await(nil))
		},
	}
	withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
		env.outage.begin(1, "stall")
		require.NoError(t, env.create("parent", "p"))
		require.Equal(t, "STALLED", env.status("i", time.Minute))
		_, err := env.tryRetry("i")
		require.ErrorContains(t, err, "which may be a compensation")
		assert.NotContains(t, err.Error(), "--from-failure")
	})
}

func TestACommittedFailureCanOnlyBeGivenUp(t *testing.T) {
	workflows := map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		return nil, errors.Join(c.CallActivity("charge").Await(nil), c.CallActivity("compensate").Await(nil))
	}}
	withEachSDK(t, workflows, func(t *testing.T, env *environment) {
		env.outage.begin(1, "stall")
		require.NoError(t, env.create("w", "i"))
		require.Equal(t, "STALLED", env.status("i", time.Minute))
		_, err := env.tryRetry("i")
		assert.Regexp(t, `it has begun the activity "compensate" after the activity "charge" failed`, err)

		done, err := env.engine().GiveUp(t.Context(), "i")
		require.NoError(t, err)
		assert.Equal(t, "FAILED", done.Status)
		assert.Contains(t, env.get("i").GetFailureDetails().GetErrorMessage(), "the bank is down")

		require.NoError(t, env.create("w", "i"))
		assert.Equal(t, "STALLED", env.status("i", time.Minute), "giving up applies only once")
	})
}
