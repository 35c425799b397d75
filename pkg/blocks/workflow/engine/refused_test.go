package engine_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	maxRow    = 2000
	overLimit = "a value must have at most 2000 bytes"
)

var tooLong = strings.Repeat("x", maxRow)

func fill(c *task.WorkflowContext, size int) task.Task {
	return c.CallActivity("fill", task.WithActivityInput(size))
}

func TestAResultThatTheStoreRefusesFailsOnlyItsStep(t *testing.T) {
	workflows := map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		before, large, after := echo(c, 1), fill(c, maxRow), echo(c, 2)
		n, err := sum(before, after)
		return fmt.Sprint(n, " ", large.Await(nil)), err
	}}
	atEveryWrite(t, 6, []fault{refused, responseLost, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
			env.maxRow.Store(maxRow)
			arm(env)
			insist(t, func() error { return env.create("w", "a") })
			require.Equal(t, "COMPLETED", env.status("a", time.Hour))
			assert.Regexp(t, `^"3 .*the result cannot be stored: .*`+overLimit, env.output("a"))
			assert.Empty(t, env.reminders())
		})
	})
}

func TestTheResultOfAChildThatTheStoreRefusesFailsTheCall(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("parent", "p"))
		env.maxRow.Store(maxRow)
		result := historytest.History(t, `childWorkflowInstanceCompleted{result{value:"`+tooLong+`"}}`)[0]
		require.NoError(t, env.engine().Deliver(t.Context(), "", "p", "", result))
		assert.Contains(t, env.output("p"), overLimit)
	})
}

func TestARequestThatTheStoreRefusesChangesNothing(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.maxRow.Store(maxRow)
		require.NoError(t, env.create("await", "a"))
		for why, errs := range map[string][]error{
			overLimit: {
				env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "await", InstanceId: "b", Input: text(tooLong)}),
				env.raise("a", "go", tooLong),
				env.engine().Suspend(t.Context(), &protos.SuspendRequest{InstanceId: "a", Reason: text(tooLong)}),
				env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "a", Output: text(tooLong)}),
			},
			"must not contain emoji": {env.create("await", "😀")},
		} {
			for _, err := range errs {
				assert.Equal(t, codes.InvalidArgument, status.Code(err), err)
				assert.ErrorContains(t, err, why)
			}
		}
		assert.Equal(t, codes.NotFound, status.Code(env.raise("b", "go", 1)))
		require.NoError(t, env.raise("a", "go", 1))
		assert.Equal(t, "1", env.output("a"))
		assert.Empty(t, env.reminders())
	})
}

func TestAnAnswerThatTheStoreRefusesStallsUntilTheLimitIsRaised(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"w": func(*task.WorkflowContext) (any, error) { return tooLong, nil }}, func(t *testing.T, env *environment) {
		env.maxRow.Store(maxRow)
		require.NoError(t, env.create("w", "a"))
		assert.Equal(t, "STALLED", env.status("a", time.Hour))
		assert.Contains(t, env.history("a")[0].GetExecutionStalled().GetDescription(), overLimit)
		assert.Less(t, env.turns.Load(), int64(10))
		env.maxRow.Store(0)
		assert.Equal(t, "COMPLETED", env.status("a", time.Hour))
	})
}

func TestTerminateDropsThePayloadsThatTheStoreNoLongerTakes(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		later := timestamppb.New(time.Now().Add(time.Hour))
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "await", InstanceId: "a", Input: text(tooLong), ScheduledStartTimestamp: later}))
		require.NoError(t, env.raise("a", "go", tooLong))
		env.maxRow.Store(maxRow)
		require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "a"}))
		assert.Equal(t, "TERMINATED", env.status("a", time.Second))
		assert.Equal(t, "await", env.get("a").GetName())
	})
}

func TestATimerThatTheSchedulerRefusesFailsTheInstance(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) { return sum(c.CreateTimer(time.Hour)) }}, func(t *testing.T, env *environment) {
		env.sdk = func(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
			res := replay(past, news)
			res.GetActions()[0].GetCreateTimer().FireAt = timestamppb.New(time.Date(2, 1, 1, 0, 0, 0, 0, time.UTC))
			return res
		}
		require.NoError(t, env.create("w", "a"))
		assert.Equal(t, "FAILED", env.status("a", time.Second))
		assert.Contains(t, env.get("a").GetFailureDetails().GetErrorMessage(), "the time is too early")
	})
}

func TestARowThatIsMissingForAMomentIsNotLost(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("await", "a"))
		time.Sleep(time.Minute)
		for _, call := range []func(){
			func() { assert.Equal(t, "RUNNING", env.status("a", 0)) },
			func() { assert.NoError(t, env.raise("a", "go", 1)) },
		} {
			env.lagging.Store(true)
			time.AfterFunc(3*time.Second, func() { env.lagging.Store(false) })
			call()
		}
		assert.Equal(t, "1", env.output("a"))
	})
}

func TestUnscheduledNamesWhatRecoverCreatesAgain(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		return sum(c.CreateTimer(time.Hour), c.WaitForSingleEvent("go", -1))
	}}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "timer"))
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{
			Name: "w", InstanceId: "start", ScheduledStartTimestamp: timestamppb.New(time.Now().Add(time.Hour)),
		}))
		for id, want := range map[string][]int32{"timer": {0}, "start": {-1}} {
			unscheduled := func() []int32 {
				rec, err := env.engine().Load(t.Context(), id)
				require.NoError(t, err)
				ids, err := env.engine().Unscheduled(t.Context(), id, rec.History, rec.Inbox)
				require.NoError(t, err)
				return ids
			}
			assert.Empty(t, unscheduled())
			env.mu.Lock()
			env.dropJobs(func(k schedulerapi.Key) bool { return k.ActorID == id })
			env.mu.Unlock()
			assert.Equal(t, want, unscheduled())
			require.NoError(t, env.engine().Recover(t.Context(), id))
			assert.Empty(t, unscheduled())
		}
	})
}

// The payloads are around the limit of the store, where an event may fit into the inbox and not into the history.
func TestWithAnyPayloadsEveryInstanceEndsOrStallsAndCanBeRemoved(t *testing.T) {
	type plan struct{ Input, Result, Status, ChildOutput, Output int }
	letters := func(n int) string { return strings.Repeat("x", n) }
	workflows := map[string]task.Workflow{
		"child": func(c *task.WorkflowContext) (any, error) {
			var size int
			err := c.GetInput(&size)
			return letters(size), err
		},
		"w": func(c *task.WorkflowContext) (any, error) {
			var p plan
			_ = c.GetInput(&p)
			all := []task.Task{c.CallActivity("echo", task.WithActivityInput(letters(p.Input))), fill(c, p.Result), c.WaitForSingleEvent("go", time.Minute)}
			c.CallChildWorkflow("child", task.WithChildWorkflowInput(p.ChildOutput))
			for _, step := range all {
				_ = step.Await(nil)
			}
			c.SetCustomStatus(letters(p.Status))
			return letters(p.Output), nil
		},
	}
	for seed := range uint64(10) {
		withSDK(t, goSDK, workflows, func(t *testing.T, env *environment) {
			env.maxRow.Store(maxRow)
			random := rand.New(rand.NewPCG(seed, 0))
			size := func() int { return []int{1, 1, 1, maxRow - random.IntN(120), 2 * maxRow}[random.IntN(5)] }
			var calls sync.WaitGroup
			for i := range 10 {
				id, event := strconv.Itoa(i), letters(size())
				input := fmt.Sprintf(`{"Input":%d,"Result":%d,"Status":%d,"ChildOutput":%d,"Output":%d}`, size(), size(), size(), size(), size())
				calls.Go(func() {
					assert.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "w", InstanceId: id, Input: text(input)}))
					assert.Contains(t, []codes.Code{codes.OK, codes.InvalidArgument, codes.FailedPrecondition}, status.Code(env.raise(id, "go", `"`+event+`"`)))
				})
			}
			calls.Wait()
			time.Sleep(5 * time.Minute)
			for i := range 10 {
				id := strconv.Itoa(i)
				if history := env.history(id); env.status(id, 0) != "COMPLETED" {
					require.Contains(t, history[len(history)-1].GetExecutionStalled().GetDescription(), overLimit, "seed %d, instance %s", seed, id)
					require.NoError(t, env.engine().TerminateByForce(t.Context(), &protos.TerminateRequest{InstanceId: id, Recursive: true, Output: text(letters(size() % (maxRow - 100)))}))
					require.Equal(t, "TERMINATED", env.status(id, time.Second), "seed %d, instance %s", seed, id)
				}
				_, err := env.engine().Purge(t.Context(), id, engine.PurgeOptions{Recursive: true, Force: true})
				require.NoError(t, err)
			}
			assert.Empty(t, env.reminders(), "seed %d", seed)
			assert.Empty(t, env.rows, "seed %d", seed)
		})
	}
}

func TestAnEventDoesNotWaitForAMissingKey(t *testing.T) {
	withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
		env.sendAll("window", 0, 1) // the instance then leaves the memory
		env.mu.Lock()
		row := env.rows["a||history-000000"]
		row.Err = "the encryption key is missing"
		env.rows["a||history-000000"] = row
		env.mu.Unlock()

		began := time.Now()
		require.ErrorContains(t, env.raiseOrStart("window", 2), row.Err)
		assert.Zero(t, time.Since(began))
	})
}
