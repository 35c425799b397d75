package workflows

import (
	"net/http"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestAnOperatorFreesTheParentsOfStalledChildren(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{Config: configuration("{workflow: {onCodeMismatch: fail}}")}) // the SDK stalls them
	deploy := func(version string) (stop func()) {
		registry := task.NewTaskRegistry()
		require.NoError(t, registry.AddWorkflowN("parent", func(ctx *task.WorkflowContext) (any, error) {
			return nil, ctx.CallChildWorkflow("child", task.WithChildWorkflowInstanceID(string(ctx.ID)+"-child")).Await(nil)
		}))
		require.NoError(t, registry.AddVersionedWorkflowN("child", version, true, func(ctx *task.WorkflowContext) (any, error) {
			return nil, ctx.WaitForSingleEvent("go", -1).Await(nil)
		}))
		return a.workWith(registry)
	}
	stop := deploy("v1")
	ids := []api.InstanceID{"a", "b"}
	for _, id := range ids {
		a.run("parent", api.WithInstanceID(id))
		a.waitStatus(id+"-child", "RUNNING")
	}
	stop()
	deploy("v2")
	for _, id := range ids {
		a.Await("the event is taken", func() bool { return a.client.RaiseEvent(a.ctx(), id+"-child", "go") == nil })
		a.waitStatus(id+"-child", "STALLED")
	}

	require.ErrorContains(t, a.client.TerminateWorkflow(a.ctx(), "a-child"), "dapr workflow terminate a-child")
	a.Call(http.MethodPost, workflowapi.InstancePath("a-child", workflowapi.Terminate), "").Is(t, http.StatusNoContent, "")
	assert.Contains(t, a.result("a"), "the child workflow a-child was terminated")

	a.Call(http.MethodPost, workflowapi.InstancePath("b-child", workflowapi.Purge), `{"force":true}`).Is(t, http.StatusNoContent, "")
	assert.Contains(t, a.result("b"), "the child workflow b-child was purged by force")
}
