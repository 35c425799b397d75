package workflows

import (
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// The activity runs in another app, and so outlasts the instance's owner.
func TestATerminatedInstanceKeepsItsSlotAtItsNextOwner(t *testing.T) {
	tier.Second(t, "a purge waits 2 seconds for the activity, and a sidecar as long for its worker")
	t.Parallel()
	m := rig.NewMachine(t)
	var installs atomic.Int64
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	startApp(m, "installer", rig.Given{}).work(code{activities: map[string]task.Activity{"install": func(task.ActivityContext) (any, error) {
		installs.Add(1)
		<-released
		return nil, nil
	}}})
	deploy := code{workflows: map[string]task.Workflow{"deploy": func(ctx *task.WorkflowContext) (any, error) {
		return nil, ctx.CallActivity("install", task.WithActivityAppID("installer")).Await(nil)
	}}}
	limited := rig.Given{Config: configuration(`{workflow: {workflowConcurrencyLimits: [{name: deploy, maxRunning: 1}]}}`)}
	a := startApp(m, "shop", limited)
	a.work(deploy)
	for n := 1; n <= 3; n++ {
		a.run("deploy", api.WithInstanceID(api.InstanceID(fmt.Sprint("v", n))))
	}
	a.Await("v1 is being installed", func() bool { return installs.Load() == 1 })
	a.Stop()

	// This sidecar has neither a worker nor the Configuration.
	a = startApp(m, "shop", rig.Given{})
	require.NoError(t, a.client.TerminateWorkflow(a.ctx(), "v1"))
	require.ErrorContains(t, a.client.PurgeWorkflowState(a.ctx(), "v1"), "keeps its slot")
	a.Stop()

	a = startApp(m, "shop", limited)
	a.work(deploy)
	require.ErrorContains(t, a.client.PurgeWorkflowState(a.ctx(), "v1"), "keeps its slot")
	for _, path := range []string{"v1/purge", "deploy/start?instanceID=v1"} {
		refused := a.Call(http.MethodPost, "/v1.0/workflows/dapr/"+path, "")
		assert.Equal(t, http.StatusConflict, refused.Status)
		assert.Contains(t, refused.Body, "dapr workflow purge v1 --force")
	}
	assert.Contains(t, a.explain("v1"), "its running activities")
	assert.Regexp(t, `held by v1 \(terminated\).*dapr workflow purge v1 --force`, a.explain("v2"))
	assert.EqualValues(t, 1, installs.Load())
	release()
	a.waitStatus("v3", "COMPLETED")
	assert.EqualValues(t, 3, installs.Load())
}

func TestTheTimeoutOfAnActivityFreesTheSlotOfATerminatedInstance(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "config.yaml")
	setTimeout := func(timeout string) {
		replaceFile(t, config, configuration("{workflow: {workflowConcurrencyLimits: [{name: deploy, maxRunning: 1}], activityTimeout: "+timeout+"}}"))
	}
	setTimeout("1h")
	a := startApp(rig.NewMachine(t), "shop", rig.Given{Args: []string{"--config", config}})
	installs := make(chan struct{}, 10)
	a.work(code{
		workflows: map[string]task.Workflow{"deploy": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("install").Await(nil) }},
		activities: map[string]task.Activity{"install": func(task.ActivityContext) (any, error) {
			installs <- struct{}{}
			<-t.Context().Done()
			return nil, nil
		}},
	})
	first := a.run("deploy")
	rig.Next(t, installs)
	second := a.run("deploy")
	require.NoError(t, a.client.TerminateWorkflow(a.ctx(), first))
	a.waitStatus(first, "TERMINATED")
	assert.Contains(t, a.explain(first), "its running activities")
	a.waitStatus(second, "PENDING")

	setTimeout("20ms")
	assert.Contains(t, a.result(second), "ActivityTimeout")
	assert.NoError(t, a.client.PurgeWorkflowState(a.ctx(), first))
}
