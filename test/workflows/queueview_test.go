package workflows

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// gatedDeployment has a workflow that ends with the event "go".
func gatedDeployment() code {
	return code{workflows: map[string]task.Workflow{"deploy": func(ctx *task.WorkflowContext) (any, error) {
		return nil, ctx.WaitForSingleEvent("go", -1).Await(nil)
	}}}
}

func TestAnOperatorSeesWhatHoldsUpAQueue(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	a := startApp(m, "shop", rig.Given{Config: configuration(
		`{workflow: {keys: [{name: deploy, key: input}], workflowConcurrencyLimits: [{name: deploy, maxRunning: 2, perKey: {maxRunning: 1}}]}}`)})
	stop := a.work(gatedDeployment())
	for _, id := range []string{"live-1", "beta-1", "live-2", "live-3", "demo-1"} {
		a.run("deploy", api.WithInstanceID(api.InstanceID(id)), api.WithInput(id[:4]))
	}
	a.waitStatus("live-1", "RUNNING")
	a.waitStatus("beta-1", "RUNNING")
	read := func(path string, into any) {
		require.NoError(t, json.Unmarshal([]byte(a.Call(http.MethodGet, path, "").Body), into))
	}
	waitOf := func(id string) workflowapi.Wait {
		var e workflowapi.Explanation
		read(workflowapi.InstancePath(id, workflowapi.ExplainPart), &e)
		require.Len(t, e.Waits, 1)
		return e.Waits[0]
	}
	assert.Equal(t, "perKey.maxRunning (1 for deploy with the key live): place 2 of 2; held by live-1", waitOf("live-3").What)
	assert.Equal(t, "maxRunning (2 for deploy): place 1 of 1, taking turns with 2 instances of other keys; held by live-1, beta-1", waitOf("demo-1").What)

	fromAnotherApp := startApp(m, "other", rig.Given{}).Call(http.MethodGet, "/v1.0/workflows/dapr/demo-1?appID=shop", "").Body
	for _, body := range []string{fromAnotherApp, a.Call(http.MethodGet, workflowapi.Path+"?key=demo", "").Body} {
		assert.Contains(t, body, "PENDING")
		assert.NotRegexp(t, "live|beta", body)
	}

	require.NoError(t, a.client.SuspendWorkflow(a.ctx(), "live-1", ""))
	a.waitStatus("live-1", "SUSPENDED")
	assert.Contains(t, waitOf("live-3").Remedy, "dapr workflow resume live-1")
	a.Await("the queue is a symptom", func() bool {
		return strings.Contains(a.Call(http.MethodGet, "/v1.0-alpha1/symptoms", "").Body, "dapr workflow resume live-1 --app-id shop")
	})

	stop()
	var page workflowapi.Page
	read(workflowapi.Path+"?key=live", &page)
	places := make(map[string]string)
	for _, i := range page.Instances {
		places[i.ID] = i.QueueText()
	}
	assert.Equal(t, map[string]string{"live-1": "", "live-2": "maxRunning, place 1 of 2", "live-3": "maxRunning, place 2 of 2"}, places)
}

func TestQueuedInstancesAreNoDemandUntilTheyAreReleased(t *testing.T) {
	tier.Second(t, "a new leader calls no app idle for 9 seconds")
	t.Parallel()
	s := newScaled(t, "0")
	given := rig.Given{
		Args:   []string{"--scheduler-host-address", s.scheduler},
		Config: configuration(`{workflow: {workflowConcurrencyLimits: [{name: deploy, maxRunning: 1}]}}`),
	}
	a := startApp(s.machine, "shop", given)
	stop := a.work(gatedDeployment())
	first, second, third := a.run("deploy"), a.run("deploy"), a.run("deploy")
	a.waitStatus(first, "RUNNING")
	s.await(t, "shop", false)

	// The slot becomes free while the app has no worker, and then its last replica leaves. A restart makes the scheduler
	// forget the recent work, so only what it has stored can wake the app.
	stop()
	a.Call(http.MethodPost, workflowapi.InstancePath(string(first), workflowapi.Terminate), "").Is(t, http.StatusNoContent, "")
	a.Stop()
	s.restart()
	s.await(t, "unknown", false)
	s.await(t, "shop", true)

	a = startApp(s.machine, "shop", given)
	a.work(gatedDeployment())
	a.waitStatus(second, "RUNNING")
	a.waitStatus(third, "PENDING")
}
