package engine_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

func text(s string) *wrapperspb.StringValue { return wrapperspb.String(s) }

func await(c *task.WorkflowContext) (any, error) { return sum(c.WaitForSingleEvent("go", -1)) }

func chain(c *task.WorkflowContext) (any, error) {
	for i := range 10 {
		if err := echo(c, i).Await(nil); err != nil {
			return nil, err
		}
	}
	return "done", nil
}

var simple = map[string]task.Workflow{
	"await": await, "chain": chain,
	"parent": func(c *task.WorkflowContext) (any, error) {
		return fmt.Sprint(c.CallChildWorkflow("await", task.WithChildWorkflowInstanceID("kid")).Await(nil)), nil
	},
}

func TestAChainTakesATransactionForEachTurnAndOneReminder(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("chain", "a"))
		assert.Equal(t, `"done"`, env.output("a"))
		assert.Empty(t, env.reminders())
		assert.Equal(t, 11, env.transactions)
		assert.Equal(t, 1, env.creation)
	})
}

func TestAFanOutTakesFewTurns(t *testing.T) {
	withSDK(t, goSDK, map[string]task.Workflow{"fan": func(c *task.WorkflowContext) (any, error) {
		var all []task.Task
		for i := range 1500 {
			all = append(all, echo(c, i))
		}
		return sum(all...)
	}}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("fan", "a"))
		assert.Equal(t, strconv.Itoa(1499*1500/2), env.output("a"))
		assert.Less(t, env.turns.Load(), int64(10))
	})
}

func TestAWaitingInstanceNeedsNoMemoryAndOnlyItsTimer(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"await": await, "twice": func(c *task.WorkflowContext) (any, error) {
		_, _ = sum(echo(c, 1))
		_, _ = sum(c.WaitForSingleEvent("go", time.Hour))
		return fmt.Sprint(c.WaitForSingleEvent("go", 2*time.Hour).Await(nil)), nil
	}}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("await", "a"))
		require.NoError(t, env.create("twice", "b"))
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"b timer"}, env.reminders())
		assert.Zero(t, env.engine().Count(workflowType))

		require.NoError(t, env.raise("b", "Go", 1))
		assert.Equal(t, []string{"b timer"}, env.reminders())
		assert.Equal(t, "RUNNING", env.status("b", 119*time.Minute))
		assert.Equal(t, "COMPLETED", env.status("b", 2*time.Minute))
	})
}

func TestEventsKeepTheirOrderThroughManyGenerations(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"collect": func(c *task.WorkflowContext) (any, error) {
		var got []int
		if err := c.GetInput(&got); err != nil || len(got) == 50 {
			return got, err
		}
		n, err := sum(c.WaitForSingleEvent("n", time.Hour))
		c.ContinueAsNew(append(got, n), task.WithKeepUnprocessedEvents())
		return nil, err
	}}, func(t *testing.T, env *environment) {
		start := timestamppb.New(time.Now().Add(time.Hour))
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "collect", InstanceId: "a", ScheduledStartTimestamp: start}))
		var want []string
		for i := range 50 {
			require.NoError(t, env.raise("a", "n", i/2))
			want = append(want, strconv.Itoa(i/2))
		}
		assert.Equal(t, []string{"a timer"}, env.reminders())
		assert.Equal(t, "PENDING", env.status("a", 59*time.Minute))
		assert.Equal(t, "COMPLETED", env.status("a", 2*time.Minute))
		assert.Equal(t, "["+strings.Join(want, ",")+"]", env.output("a"))
		assert.WithinRange(t, env.get("a").GetStartedAt().AsTime(), start.AsTime(), start.AsTime().Add(time.Second))
		rec, err := env.engine().Load(t.Context(), "a")
		require.NoError(t, err)
		assert.Equal(t, uint64(4), rec.Generation, "one for each commit")
	})
}

func TestAnIDIsFreeOnceItsInstanceHasEnded(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		var created atomic.Int32
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() {
				if err := env.create("await", "kid"); err == nil {
					created.Add(1)
				} else {
					assert.Equal(t, status.Error(codes.AlreadyExists, "an active workflow with ID 'kid' already exists"), err)
				}
			})
		}
		all.Wait()
		assert.Equal(t, int32(1), created.Load())

		require.NoError(t, env.create("parent", "p"))
		assert.Contains(t, env.output("p"), "an active workflow with ID 'kid' already exists")
		n, err := env.engine().Purge(t.Context(), "p", engine.PurgeOptions{Recursive: true, Force: true})
		require.NoError(t, err)
		assert.Equal(t, 1, n, "an instance with the id of a child is no child")

		require.NoError(t, env.raise("kid", "go", 1))
		require.NoError(t, env.raise("kid", "go", 2))
		time.Sleep(duplicateWindow)
		require.NoError(t, env.create("await", "kid"))
		require.NoError(t, env.raise("kid", "go", 3))
		assert.Equal(t, "3", env.output("kid"))
	})
}

func TestBadRequestsAreRefused(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		assert.Equal(t, codes.InvalidArgument, status.Code(env.create("", "a")))
		assert.Equal(t, codes.InvalidArgument, status.Code(env.create("await", "a||b")))
		assert.Equal(t, codes.InvalidArgument, status.Code(env.engine().Deliver(t.Context(), "", "a", "", &protos.HistoryEvent{})))
		assert.Equal(t, codes.NotFound, status.Code(env.raise("a", "go", 1)))
		_, err := env.engine().Describe(t.Context(), &protos.GetInstanceRequest{InstanceId: "a"}, engine.OnceEnded)
		assert.Equal(t, codes.NotFound, status.Code(err))
		assert.Empty(t, env.rows)
	})
}

func TestASuspendedInstanceKeepsItsEvents(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("await", "a"))
		require.NoError(t, env.engine().Suspend(t.Context(), &protos.SuspendRequest{InstanceId: "a"}))
		require.NoError(t, env.raise("a", "go", 5))
		assert.Equal(t, "SUSPENDED", env.status("a", time.Hour))
		require.NoError(t, env.engine().Resume(t.Context(), &protos.ResumeRequest{InstanceId: "a"}))
		assert.Equal(t, "5", env.get("a").GetOutput().GetValue())
	})
}

func TestOneResumptionEndsRepeatedSuspensions(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Minute} { // before its start time, all calls go into one turn
		withEachSDK(t, simple, func(t *testing.T, env *environment) {
			start := timestamppb.New(time.Now().Add(delay))
			require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "await", InstanceId: "a", ScheduledStartTimestamp: start}))
			for range 2 {
				require.NoError(t, env.engine().Suspend(t.Context(), &protos.SuspendRequest{InstanceId: "a"}))
			}
			require.NoError(t, env.raise("a", "go", 5))
			require.NoError(t, env.engine().Resume(t.Context(), &protos.ResumeRequest{InstanceId: "a"}))
			assert.Equal(t, "COMPLETED", env.status("a", time.Hour))
			assert.Equal(t, "5", env.get("a").GetOutput().GetValue())
		})
	}
}

func TestAWorkerThatHangsHoldsUpNeitherEventsNorTermination(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		var hangs atomic.Bool
		env.respond = func(ctx context.Context, _ *protos.WorkflowResponse) error {
			if hangs.Load() {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		require.NoError(t, env.create("parent", "p"))
		assert.Equal(t, "RUNNING", env.status("kid", time.Second))
		hangs.Store(true)
		require.NoError(t, env.raise("p", "other", 1))
		_, err := env.engine().Purge(t.Context(), "p", engine.PurgeOptions{})
		assert.Equal(t, codes.FailedPrecondition, status.Code(err))

		require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "p", Recursive: true, Output: text("why")}))
		assert.Equal(t, "TERMINATED", env.status("p", 0))
		assert.Equal(t, "why", env.output("p"))
		assert.Equal(t, "TERMINATED", env.status("kid", time.Second))
		assert.Empty(t, env.reminders())
	})
}

func TestAParentHearsThatItsChildWasTerminated(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("parent", "p"))
		_, err := env.engine().Describe(t.Context(), &protos.GetInstanceRequest{InstanceId: "kid"}, engine.OnceStarted)
		require.NoError(t, err)
		require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "kid"}))
		assert.Contains(t, env.output("p"), "the child workflow kid was terminated")
	})
}

func TestATurnIsRepeatedAfterItsWorkerHasGone(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.respond = func(context.Context, *protos.WorkflowResponse) error {
			if env.turns.Load()%3 != 0 {
				return workers.ErrWorkerGone
			}
			return nil
		}
		require.NoError(t, env.create("chain", "a"))
		assert.Equal(t, `"done"`, env.output("a"))
	})
}

func TestOnlyForcePurgesWithoutAWorker(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("parent", "p"))
		time.Sleep(time.Minute)
		env.noWorker.Store(true)
		_, err := env.engine().Purge(t.Context(), "p", engine.PurgeOptions{Recursive: true})
		require.ErrorIs(t, err, engine.ErrNoWorker)
		n, err := env.engine().Purge(t.Context(), "p", engine.PurgeOptions{Recursive: true, Force: true})
		require.NoError(t, err)
		assert.Equal(t, 2, n)
		assert.Empty(t, env.rows)
	})
}

func TestRetentionSparesTheNextInstanceWithTheID(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return time.Hour, true }
		require.NoError(t, env.create("chain", "a"))
		assert.Equal(t, "COMPLETED", env.status("a", 59*time.Minute))
		require.NoError(t, env.create("await", "a"))
		assert.Equal(t, "RUNNING", env.status("a", time.Hour))
		require.NoError(t, env.raise("a", "go", 1))
		time.Sleep(61 * time.Minute)
		assert.Empty(t, env.reminders())
		assert.Empty(t, env.rows)
	})
}

func TestTheCallerOfAShortWorkflowGetsItsOutputWithoutRetention(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return 0, true }
		require.NoError(t, env.create("chain", "a"))
		time.Sleep(500 * time.Millisecond)
		assert.Equal(t, `"done"`, env.output("a"))
		time.Sleep(time.Second)
		assert.Empty(t, env.reminders())
		assert.Empty(t, env.rows)
	})
}

func TestARerunRepeatsOnlyTheLaterSteps(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("chain", "a"))
		env.output("a")
		req := &protos.RerunWorkflowFromEventRequest{SourceInstanceID: "a", EventID: 8, NewInstanceID: new("b")}
		id, err := env.engine().Rerun(t.Context(), req)
		require.NoError(t, err)
		assert.Equal(t, `"done"`, env.output(id))
		assert.Equal(t, []int{1, 2, 2}, []int{env.ran["7"], env.ran["8"], env.ran["9"]})
		_, err = env.engine().Rerun(t.Context(), req)
		assert.Equal(t, codes.AlreadyExists, status.Code(err))
	})
}

func TestAStalledInstanceGoesOnWithTheRightCode(t *testing.T) {
	patched := func(c *task.WorkflowContext) (any, error) {
		c.IsPatched("first")
		return await(c)
	}
	for why, code := range map[string][2]map[string]task.Workflow{
		"Patch mismatch. History patches: [first], current patches: []. ": {{"w": patched}, {"w": await}},
		"Version not available: v1":                                       {{"w@v1": await}, {"w@v2": await}},
	} {
		chosen := sdks
		if strings.Contains(why, "v1") {
			chosen = versioningSDKs
		}
		withSDKs(t, chosen, code[0], func(t *testing.T, env *environment) {
			require.NoError(t, env.create("w", "a"))
			assert.Equal(t, strings.Contains(why, "v1"), env.get("a").GetVersion().GetValue() == "v1")
			env.deploy(code[1])
			require.NoError(t, env.raise("a", "go", 1))
			env.restart()
			assert.Equal(t, "STALLED", env.status("a", time.Hour))
			history := env.history("a")
			assert.Equal(t, why, history[len(history)-1].GetExecutionStalled().GetDescription())
			assert.Nil(t, history[len(history)-2].GetExecutionStalled())
			require.ErrorContains(t, env.raise("a", "go", 2), "stalled")

			env.deploy(code[0])
			assert.Equal(t, "COMPLETED", env.status("a", time.Minute))
			assert.Equal(t, "1", env.output("a"))
			assert.Empty(t, env.reminders())
		})
	}
}

// stallOne leaves the instance "a" stalled, for lack of its version.
func stallOne(t *testing.T, env *environment) {
	t.Helper()
	env.deploy(map[string]task.Workflow{"w@v1": await})
	require.NoError(t, env.create("w", "a"))
	env.deploy(map[string]task.Workflow{"w@v2": await})
	require.NoError(t, env.raise("a", "go", 1))
	require.Equal(t, "STALLED", env.status("a", 2*time.Minute))
}

func TestAStalledInstanceIsEvictedUntilTheWorkersChange(t *testing.T) {
	withSDKs(t, versioningSDKs, nil, func(t *testing.T, env *environment) {
		stallOne(t, env)
		turns, reads := env.turns.Load(), env.reads.Load()
		time.Sleep(5 * time.Minute)
		assert.Zero(t, env.engine().Count(workflowType))
		assert.Equal(t, []int64{turns, reads}, []int64{env.turns.Load(), env.reads.Load()})
		time.Sleep(time.Hour)
		assert.InDelta(t, turns+6, env.turns.Load(), 1, "a worker may register a version later")
		assert.Equal(t, []string{"a recover"}, env.reminders())

		env.deploy(map[string]task.Workflow{"w@v1": await})
		assert.Equal(t, "COMPLETED", env.status("a", 31*time.Second))
		assert.Empty(t, env.reminders())
	})
}

func TestOnlyForceTerminatesAnInstanceThatLacksItsVersion(t *testing.T) {
	withSDKs(t, versioningSDKs, nil, func(t *testing.T, env *environment) {
		stallOne(t, env)
		req := &protos.TerminateRequest{InstanceId: "a", Output: text("why")}
		require.ErrorContains(t, env.engine().Terminate(t.Context(), req), "workflow is stalled: remove the cause, or end it with `dapr workflow terminate a`")
		require.NoError(t, env.engine().TerminateByForce(t.Context(), req))
		assert.Equal(t, "TERMINATED", env.status("a", 0))
		assert.Equal(t, "why", env.output("a"))
		assert.Empty(t, env.reminders())
	})
}

func TestALargePayloadStalls(t *testing.T) {
	for size, why := range map[int]string{maxPayload: "the activity echo has a payload", maxPayload * 2 / 3: "the history has a payload"} {
		withEachSDK(t, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
			return nil, c.CallActivity("echo", task.WithActivityInput(strings.Repeat("x", size))).Await(nil)
		}}, func(t *testing.T, env *environment) {
			require.NoError(t, env.create("w", "a"))
			assert.Equal(t, "STALLED", env.status("a", 10*time.Second))
			var stalls []string
			for _, e := range env.history("a") {
				if s := e.GetExecutionStalled(); s != nil {
					stalls = append(stalls, s.GetDescription())
				}
			}
			require.Len(t, stalls, 1)
			assert.Contains(t, stalls[0], why)

			require.ErrorContains(t, env.raise("a", "go", 1), "stalled")
			require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "a"}))
			assert.Equal(t, "TERMINATED", env.status("a", 0))
		})
	}
}

func TestAnAnswerThatDoesNotFitFailsTheInstance(t *testing.T) {
	timer := func(at *timestamppb.Timestamp) *protos.WorkflowAction_CreateTimer {
		return &protos.WorkflowAction_CreateTimer{CreateTimer: &protos.CreateTimerAction{FireAt: at}}
	}
	for why, action := range map[string]*protos.WorkflowAction{
		"the number 0 for two different steps": {Id: 0, WorkflowActionType: timer(timestamppb.Now())},
		"the timer 5 has no time":              {Id: 5, WorkflowActionType: timer(nil)},
		"is not supported":                     {Id: 5},
		"use one that is final":                {Id: 5, WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: &protos.CompleteWorkflowAction{}}},
	} {
		withEachSDK(t, simple, func(t *testing.T, env *environment) {
			env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
				if env.turns.Load() == 2 {
					res.Actions = append(res.Actions, action)
				}
				return nil
			}
			require.NoError(t, env.create("chain", "a"))
			assert.Equal(t, "FAILED", env.status("a", time.Minute))
			assert.Contains(t, env.get("a").GetFailureDetails().GetErrorMessage(), why)
		})
	}
}
