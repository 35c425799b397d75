package workflows

import (
	"net/http"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/workflowapi"
	"github.com/hyperdapr/dapr/test/rig"
)

func TestSuspensionAndTerminationNeedNoWorker(t *testing.T) {
	t.Parallel()
	family := code{workflows: map[string]task.Workflow{
		"parent": func(ctx *task.WorkflowContext) (any, error) {
			return nil, ctx.CallChildWorkflow("wait", task.WithChildWorkflowInstanceID(string(ctx.ID)+"-child")).Await(nil)
		},
		"wait": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.WaitForSingleEvent("go", -1).Await(nil) },
	}}
	m := rig.NewMachine(t)
	a := startApp(m, "shop", rig.Given{})
	a.work(family)
	for _, id := range []api.InstanceID{"ended", "paused", "orphaned"} {
		a.run("parent", api.WithInstanceID(id))
		a.waitStatus(id+"-child", "RUNNING")
	}
	a.Stop()

	a = startApp(m, "shop", rig.Given{})
	a.Call(http.MethodPost, "/v1.0/workflows/dapr/ended/terminate", "").Is(t, http.StatusAccepted, "{}")
	require.NoError(t, a.client.SuspendWorkflow(a.ctx(), "paused", ""))
	a.Call(http.MethodPost, workflowapi.InstancePath("orphaned-child", workflowapi.Terminate), "").Is(t, http.StatusNoContent, "")
	a.Call(http.MethodPost, workflowapi.InstancePath("nobody", workflowapi.Terminate), "").IsError(t, http.StatusNotFound, workflowapi.CodeNotFound, "nobody")
	a.Call(http.MethodPost, workflowapi.Path, `{"name":"wait"}`).IsError(t, http.StatusServiceUnavailable, workflowapi.CodeNoWorker, "no worker of the app shop")
	a.waitStatus("ended", "TERMINATED")
	a.waitStatus("ended-child", "TERMINATED")
	a.waitStatus("paused", "SUSPENDED")
	assert.Contains(t, kindsOf(getJSON[workflowapi.Explanation](a, workflowapi.InstancePath("paused", workflowapi.ExplainPart))), "worker")

	// The first sidecar keeps running, and must leave all instances to the one with the worker.
	b := startApp(m, "shop", rig.Given{})
	b.work(family)
	assert.Contains(t, b.result("orphaned"), "the child workflow orphaned-child was terminated")
	require.NoError(t, b.client.RaiseEvent(b.ctx(), "paused-child", "go"))
	require.NoError(t, b.client.ResumeWorkflow(b.ctx(), "paused", ""))
	assert.Equal(t, "COMPLETED", b.result("paused"))
}
