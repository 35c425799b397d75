package engine_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock"
)

// sdk is a mock of the worker of an SDK. It answers a turn with the help of replay, which is the Go SDK.
type sdk func(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse

type replay func(past, news []*protos.HistoryEvent) *protos.WorkflowResponse

var sdks = map[string]sdk{"Go": goSDK, "Python": pythonSDK, "Java": javaSDK, ".NET": dotnetSDK}

// versioningSDKs select a workflow's code by the version in its history, which the .NET SDK does not.
var versioningSDKs = map[string]sdk{"Go": goSDK, "Python": pythonSDK, "Java": javaSDK}

func goSDK(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
	return replay(past, news)
}

// pythonSDK fails at a resumption without a suspension, and passes over endless timers that do not fit the code.
func pythonSDK(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
	all := slices.Concat(past, news)
	for i, e := range all {
		if e.GetExecutionResumed() != nil && workflowhistory.ProgressOf(all[:i]).Suspension == nil {
			return &protos.WorkflowResponse{Actions: completion(protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED)}
		}
	}
	var fitting []*protos.HistoryEvent
	for _, e := range past {
		fits := func(a *protos.WorkflowAction) bool {
			return a.GetId() == e.GetEventId() && proto.Equal(a.GetCreateTimer().GetFireAt(), e.GetTimerCreated().GetFireAt())
		}
		if !workflowhistory.Endless(e) || slices.ContainsFunc(replay(fitting, news[:1]).GetActions(), fits) {
			fitting = append(fitting, e)
		}
	}
	return withoutEmptyStatus(replay(fitting, news))
}

// javaSDK completes a workflow as STALLED if it lacks the version.
func javaSDK(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
	res := replay(past, news)
	if slices.ContainsFunc(res.GetActions(), func(a *protos.WorkflowAction) bool { return a.GetWorkflowVersionNotAvailable() != nil }) {
		res.Actions = completion(protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED)
	}
	return res
}

// dotnetSDK is sdkmock.DotNet. It also responds to a suspension without running the code if that is the newest event, and
// otherwise ignores it.
func dotnetSDK(past, news []*protos.HistoryEvent, replay replay) *protos.WorkflowResponse {
	suspends := func(e *protos.HistoryEvent) bool { return e.GetExecutionSuspended() != nil }
	if suspends(news[len(news)-1]) {
		return new(protos.WorkflowResponse)
	}
	res := replay(slices.DeleteFunc(slices.Clone(past), suspends), slices.DeleteFunc(slices.Clone(news), suspends))
	sdkmock.DotNet(res)
	return withoutEmptyStatus(res)
}

func withoutEmptyStatus(res *protos.WorkflowResponse) *protos.WorkflowResponse {
	if res.GetCustomStatus().GetValue() == "" {
		res.CustomStatus = nil
	}
	return res
}

func completion(s protos.OrchestrationStatus) []*protos.WorkflowAction {
	return []*protos.WorkflowAction{{WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: &protos.CompleteWorkflowAction{WorkflowStatus: s}}}}
}

func (env *environment) suspend(id string) error {
	return env.engine().Suspend(env.t.Context(), &protos.SuspendRequest{InstanceId: id})
}

func (env *environment) resume(id string) error {
	return env.engine().Resume(env.t.Context(), &protos.ResumeRequest{InstanceId: id})
}

// suspendable has a workflow with a patch that waits for one of each kind of event, and then gives 1111.
var suspendable = map[string]task.Workflow{
	"child": func(c *task.WorkflowContext) (any, error) { return sum(c.CreateTimer(time.Second), echo(c, 10)) },
	"w": func(c *task.WorkflowContext) (any, error) {
		c.IsPatched("first")
		c.SetCustomStatus("waits")
		// The wait comes first, because the mock of the .NET SDK does not ignore a late timeout until it is awaited.
		n, err := sum(c.WaitForSingleEvent("go", 10*time.Minute), echo(c, 1), c.CallChildWorkflow("child"), c.CreateTimer(time.Minute))
		if err != nil {
			return nil, err
		}
		return sum(echo(c, n+1000))
	},
}

func TestASuspensionHoldsBackEventsTimersAndResults(t *testing.T) {
	withEachSDK(t, suspendable, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "a"))
		synctest.Wait() // An activity that no worker has yet would be held back.
		require.NoError(t, env.suspend("a"))
		length := len(env.history("a"))
		require.NoError(t, env.raise("a", "go", 100))
		require.NoError(t, env.suspend("a"))
		assert.Equal(t, "SUSPENDED", env.status("a", time.Hour))
		assert.Len(t, env.history("a"), length)
		assert.Equal(t, "waits", env.get("a").GetCustomStatus().GetValue())
		assert.Empty(t, env.reminders())
		assert.Zero(t, env.engine().Count(workflowType))

		env.restart()
		require.NoError(t, env.resume("a"))
		assert.Equal(t, "RUNNING", env.status("a", 0))
		assert.Equal(t, "1111", env.output("a"), "the event has come before its time-out")
	})
}

func TestASuspendedInstanceSurvivesAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 12, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
		withSDK(t, dotnetSDK, suspendable, func(t *testing.T, env *environment) {
			require.NoError(t, env.create("w", "a"))
			arm(env)
			insist(t, func() error { return env.suspend("a") })
			insist(t, func() error { return env.raise("a", "go", 100) })
			require.Equal(t, "SUSPENDED", env.status("a", time.Hour))
			insist(t, func() error { return env.resume("a") })
			require.Equal(t, "COMPLETED", env.status("a", time.Hour))
			require.Equal(t, "1111", env.output("a"))
		})
	})
}

func TestASuspensionNeedsNoAnswerOfAWorker(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		var hangs atomic.Bool
		env.respond = func(ctx context.Context, _ *protos.WorkflowResponse) error {
			if hangs.Load() {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		require.NoError(t, env.create("await", "a"))
		hangs.Store(true)
		require.NoError(t, env.raise("a", "go", 5))
		require.NoError(t, env.suspend("a"))
		hangs.Store(false)
		assert.Equal(t, "SUSPENDED", env.status("a", time.Hour))
		require.NoError(t, env.resume("a"))
		assert.Equal(t, "5", env.output("a"))
	})
}

func TestASuspensionOutlastsContinueAsNew(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		var round int
		if err := c.GetInput(&round); err != nil || round == 50 {
			return await(c)
		}
		c.ContinueAsNew(round+1, task.WithKeepUnprocessedEvents())
		return nil, nil
	}}, func(t *testing.T, env *environment) {
		start := timestamppb.New(time.Now().Add(time.Minute))
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "w", InstanceId: "a", ScheduledStartTimestamp: start}))
		time.Sleep(time.Minute + 30500*time.Microsecond) // a turn takes a millisecond
		require.NoError(t, env.suspend("a"))
		require.NoError(t, env.raise("a", "go", 5))
		assert.Equal(t, "SUSPENDED", env.status("a", time.Hour))
		assert.InDelta(t, 31, env.turns.Load(), 1)
		require.NoError(t, env.resume("a"))
		assert.Equal(t, "5", env.output("a"))
	})
}

func TestAnInstanceThatIsSuspendedBeforeItsStartDoesNotBegin(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		start := timestamppb.New(time.Now().Add(time.Minute))
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "await", InstanceId: "a", ScheduledStartTimestamp: start}))
		require.NoError(t, env.suspend("a"))
		require.NoError(t, env.raise("a", "go", 5))
		assert.Equal(t, "SUSPENDED", env.status("a", time.Hour))
		assert.Zero(t, env.turns.Load())
		assert.Empty(t, env.reminders())
		require.NoError(t, env.resume("a"))
		assert.Equal(t, "5", env.get("a").GetOutput().GetValue())
		assert.WithinDuration(t, time.Now(), env.history("a")[0].GetTimestamp().AsTime(), time.Second, "the .NET SDK begins at this time")
	})
}

func TestResumingARunningInstanceChangesNothing(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("await", "a"))
		require.NoError(t, env.resume("a"))
		require.NoError(t, env.raise("a", "go", 5))
		assert.Equal(t, "5", env.output("a"))
	})
}

// Dapr and the first release write the events of a suspended instance to its history.
func TestAResumptionReleasesTheEventsThatAreInTheHistory(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.storeAsDapr("a", historytest.History(t, `workflowStarted{}`, `executionStarted{name:"await"}`,
			`workflowStarted{}`, `executionSuspended{}`, `workflowStarted{}`, `eventRaised{name:"go" input{value:"5"}}`))
		require.NoError(t, env.resume("a"))
		assert.Equal(t, "5", env.output("a"))
	})
}

// Dapr gives a suspension to the worker, so that its turn can stall.
func TestAStalledInstanceThatIsSuspendedIsStalledAndWaitsForItsResumption(t *testing.T) {
	withEachSDK(t, simple, func(t *testing.T, env *environment) {
		env.storeAsDapr("a", historytest.History(t, `workflowStarted{}`, `executionStarted{name:"await"}`,
			`workflowStarted{}`, `executionSuspended{}`, `executionStalled{}`))
		assert.Equal(t, "STALLED", env.status("a", 0))
		require.NoError(t, env.raise("a", "go", 5))
		assert.Equal(t, "STALLED", env.status("a", time.Hour))
		atOwner, err := env.engine().Describe(t.Context(), &protos.GetInstanceRequest{InstanceId: "a"}, engine.OnceStarted)
		require.NoError(t, err)
		assert.Equal(t, protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED, atOwner.GetWorkflowStatus())
		assert.Zero(t, env.turns.Load())
		assert.Empty(t, env.reminders())

		require.NoError(t, env.resume("a"))
		assert.Equal(t, "5", env.output("a"))
	})
}

func TestAWorkflowClearsItsCustomStatus(t *testing.T) {
	withEachSDK(t, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		c.SetCustomStatus("busy")
		n, err := await(c)
		c.SetCustomStatus("")
		return n, err
	}}, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("w", "a"))
		assert.Equal(t, "busy", env.get("a").GetCustomStatus().GetValue())
		require.NoError(t, env.raise("a", "go", 1))
		assert.Nil(t, env.get("a").GetCustomStatus())
	})
}

func TestAWorkerReportsAPatchMismatchItself(t *testing.T) {
	withSDK(t, dotnetSDK, simple, func(t *testing.T, env *environment) {
		env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
			res.Actions = completion(protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED)
			res.Actions[0].GetCompleteWorkflow().Details = text("the patch is unknown")
			return nil
		}
		require.NoError(t, env.create("await", "a"))
		why := env.history("a")[0].GetExecutionStalled()
		assert.Equal(t, "PATCH_MISMATCH: the patch is unknown", why.GetReason().String()+": "+why.GetDescription())
	})
}

func TestANewStepTakesTheNumberOfAnEndlessTimer(t *testing.T) {
	for name, step := range map[string]func(*task.WorkflowContext) task.Task{
		"activity": func(c *task.WorkflowContext) task.Task { return echo(c, 0) },
		"timer":    func(c *task.WorkflowContext) task.Task { return c.CreateTimer(time.Hour) },
	} {
		withSDK(t, pythonSDK, map[string]task.Workflow{"w": await}, func(t *testing.T, env *environment) {
			require.NoError(t, env.create("w", "a"))
			require.True(t, slices.ContainsFunc(env.history("a"), workflowhistory.Endless))
			env.deploy(map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
				_, _ = sum(step(c))
				return await(c)
			}})
			for range 2 { // the second must not end the step, as it would have ended the timer
				require.NoError(t, env.raise("a", "go", 5))
			}
			assert.Equal(t, "COMPLETED", env.status("a", 2*time.Hour), name)
			assert.Equal(t, "5", env.output("a"))
		})
	}
}

// The .NET SDK derives GUIDs from the execution's id, or from the instance's if a turn has none.
func TestEachExecutionKeepsTheSeedOfItsGUIDs(t *testing.T) {
	withSDK(t, dotnetSDK, map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		_, _ = await(c)
		_, _ = await(c)
		c.ContinueAsNew(nil)
		return nil, nil
	}}, func(t *testing.T, env *environment) {
		var mu sync.Mutex
		seeds := make(map[string][]string)
		env.asked = func(req *protos.WorkflowRequest) {
			mu.Lock()
			defer mu.Unlock()
			seeds[req.GetInstanceId()] = append(seeds[req.GetInstanceId()], req.GetExecutionId().GetValue())
		}
		env.storeAsDapr("moved", historytest.History(t, `workflowStarted{}`, `executionStarted{name:"w" workflowInstance{executionId{value:"e"}}}`))
		require.NoError(t, env.create("w", "own"))
		first := env.get("own").GetExecutionId().GetValue()
		for i := range 3 {
			require.NoError(t, env.raise("moved", "go", i))
			require.NoError(t, env.raise("own", "go", i))
			env.restart()
		}
		moved, own := env.get("moved").GetExecutionId().GetValue(), env.get("own").GetExecutionId().GetValue()
		mu.Lock()
		defer mu.Unlock()
		assert.Equal(t, map[string][]string{"moved": {"", "", moved, moved}, "own": {first, first, first, own, own}}, seeds)
	})
}
