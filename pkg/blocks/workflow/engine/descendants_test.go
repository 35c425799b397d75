package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
)

// leaveChild starts a child with an id, and gives up on it after a second.
func leaveChild(c *task.WorkflowContext, name, id string) error {
	c.CallChildWorkflow(name, task.WithChildWorkflowInstanceID(id))
	return c.CreateTimer(time.Second).Await(nil)
}

var families = map[string]task.Workflow{
	"await": await,
	"root": func(c *task.WorkflowContext) (any, error) {
		_ = c.CallChildWorkflow("middle", task.WithChildWorkflowInstanceID("child")).Await(nil)
		return await(c)
	},
	"middle":    func(c *task.WorkflowContext) (any, error) { return nil, leaveChild(c, "impatient", "grandchild") },
	"impatient": func(c *task.WorkflowContext) (any, error) { return nil, leaveChild(c, "await", "last") },
	// rounds leaves one child in each of as many executions as its input says. The ids have 1,000 bytes.
	"rounds": func(c *task.WorkflowContext) (any, error) {
		var left int
		if err := c.GetInput(&left); err != nil || left == 0 {
			return await(c)
		}
		err := leaveChild(c, "await", childOfRound(left))
		c.ContinueAsNew(left - 1)
		return nil, err
	},
	"abroad": func(c *task.WorkflowContext) (any, error) {
		c.CallChildWorkflow("await", task.WithChildWorkflowInstanceID("far"), task.WithChildWorkflowAppID("bank"))
		return nil, leaveChild(c, "await", "near")
	},
}

func childOfRound(n int) string { return fmt.Sprintf("%03d", n) + strings.Repeat("x", 997) }

func (env *environment) terminateAll(id string) error {
	return env.engine().Terminate(env.t.Context(), &protos.TerminateRequest{InstanceId: id, Recursive: true})
}

func TestATerminationPassesThroughEndedChildrenDespiteAFaultAtEveryWrite(t *testing.T) {
	atEveryWrite(t, 2, []fault{refused, responseLost, killedBefore, killedAfter}, func(t *testing.T, arm func(*environment)) {
		for _, noIndex := range []bool{false, true} {
			withSDK(t, goSDK, families, func(t *testing.T, env *environment) {
				env.noIndex.Store(noIndex)
				require.NoError(t, env.create("root", "root"))
				require.Equal(t, "RUNNING", env.status("last", time.Minute))
				arm(env)
				insist(t, func() error { return env.terminateAll("root") })
				assert.Equal(t, "TERMINATED", env.status("last", 5*time.Minute))
				assert.Equal(t, []string{"COMPLETED", "COMPLETED"}, []string{env.status("child", 0), env.status("grandchild", 0)})
				env.inject(nil)
				count, err := env.engine().Purge(t.Context(), "root", engine.PurgeOptions{Recursive: true})
				require.NoError(t, err)
				assert.Equal(t, 4, count)
			})
		}
	})
}

func TestOnlyARecursiveTerminationReachesTheDescendantsOfAnEndedInstance(t *testing.T) {
	withSDK(t, goSDK, families, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("root", "root"))
		time.Sleep(time.Minute)
		for range 2 {
			require.NoError(t, env.engine().Terminate(t.Context(), &protos.TerminateRequest{InstanceId: "root"}))
			require.Equal(t, "RUNNING", env.status("last", time.Minute))
		}
		require.NoError(t, env.terminateAll("root"))
		assert.Equal(t, "TERMINATED", env.status("last", 0))
	})
}

func TestATerminationSparesAnInstanceThatReusesTheIDOfAChild(t *testing.T) {
	withSDK(t, goSDK, families, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("root", "root"))
		time.Sleep(time.Minute)
		require.NoError(t, env.create("await", "child"))
		require.NoError(t, env.terminateAll("root"))
		assert.Equal(t, "RUNNING", env.status("child", time.Minute))
	})
}

func TestATerminationReachesTheLatestChildrenOfEarlierExecutions(t *testing.T) {
	withSDK(t, goSDK, families, func(t *testing.T, env *environment) {
		require.NoError(t, env.engine().Create(t.Context(), &protos.CreateInstanceRequest{Name: "rounds", InstanceId: "root", Input: text("33")}))
		time.Sleep(time.Minute)
		env.restart()
		require.NoError(t, env.terminateAll("root"))
		assert.Equal(t, "RUNNING", env.status(childOfRound(33), time.Minute), "the oldest exceeds the limit")
		for n := 1; n < 33; n++ {
			assert.Equal(t, "TERMINATED", env.status(childOfRound(n), 0), n)
		}
	})
}

func TestAChildInAnAppWithoutAWorkerIsReportedAndHoldsUpNoOther(t *testing.T) {
	withSDK(t, goSDK, families, func(t *testing.T, env *environment) {
		require.NoError(t, env.create("abroad", "root"))
		require.Equal(t, "COMPLETED", env.status("root", time.Minute))
		require.ErrorContains(t, env.terminateAll("root"), "cannot reach a child")
		assert.Equal(t, "TERMINATED", env.status("near", time.Second))
	})
}
