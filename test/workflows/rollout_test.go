package workflows

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// paying returns workflows with some names, which all run one activity that counts its runs.
func paying(runs *atomic.Int32, names ...string) code {
	c := code{workflows: map[string]task.Workflow{}, activities: map[string]task.Activity{
		"pay": func(task.ActivityContext) (any, error) { return runs.Add(1), nil },
	}}
	for _, name := range names {
		c.workflows[name] = func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("pay").Await(nil) }
	}
	return c
}

func TestANewWorkflowRunsBesideAnOldReplica(t *testing.T) {
	t.Parallel()
	var payments atomic.Int32
	m := rig.NewMachine(t)
	old := startApp(m, "shop", rig.Given{})
	old.work(paying(&payments, "order"))
	early := old.run("refund")
	old.waitStatus(early, "STALLED")
	wait := getJSON[workflowapi.Explanation](old, workflowapi.InstancePath(string(early), workflowapi.ExplainPart)).Waits[0]
	assert.Equal(t, "a worker that has its workflow: the workflow refund is not registered", wait.What)
	assert.Contains(t, wait.Remedy, "dapr workflow terminate "+string(early))

	released := startApp(m, "shop", rig.Given{})
	released.work(paying(&payments, "order", "refund"))
	ids := []api.InstanceID{early}
	for n := range 12 {
		ids = append(ids, released.run("refund", api.WithInstanceID(api.InstanceID(fmt.Sprint("r", n)))))
	}
	for _, id := range ids {
		released.waitStatus(id, "COMPLETED")
	}
	assert.EqualValues(t, len(ids), payments.Load())
}

func TestAFiringWaitsForAStalledInstanceOfItsJob(t *testing.T) {
	t.Parallel()
	var payments atomic.Int32
	m := rig.NewMachine(t)
	old := startApp(m, "shop", rig.Given{})
	old.work(paying(&payments, "order"))
	schedule := func(due string) {
		job := `{"overwrite": true, "dueTime": "` + due + `", "data": {"dapr.io/startWorkflow": {"name": "refund", "overlap": "skip"}}}`
		old.Call(http.MethodPost, "/v1.0/jobs/nightly", job).Is(t, http.StatusNoContent, "")
	}
	schedule("2020-01-01T00:00:00Z")
	old.waitStatus("nightly-20200101T000000Z", "STALLED")
	schedule("2020-01-02T00:00:00Z")
	old.WaitLog("the previous instance nightly-20200101T000000Z is stalled")

	require.NoError(t, old.client.TerminateWorkflow(old.ctx(), "nightly-20200101T000000Z"))
	old.waitStatus("nightly-20200102T000000Z", "STALLED")
}

func TestEveryAPIRefusesARepeatedStart(t *testing.T) {
	t.Parallel()
	const input, duplicate = `{"total":20}`, "this start is a duplicate"
	var payments atomic.Int32
	m := rig.NewMachine(t)
	a, other := startApp(m, "shop", rig.Given{}), startApp(m, "web", rig.Given{})
	a.work(paying(&payments, "order"))
	options := []api.NewWorkflowOptions{api.WithInstanceID("o"), api.WithInput(map[string]int{"total": 20})}
	require.Equal(t, "COMPLETED", a.result(a.run("order", options...)))

	for _, response := range []rig.Answer{
		a.Call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID=o", input),
		other.Call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID=o&appID=shop", input),
		a.Call(http.MethodPost, workflowapi.Path, fmt.Sprintf(`{"name":"order","instanceID":"o","input":%q}`, input)),
	} {
		assert.Equal(t, http.StatusConflict, response.Status)
		assert.Contains(t, response.Body, duplicate)
	}
	_, ofSDK := a.client.ScheduleNewWorkflow(a.ctx(), "order", options...)
	_, ofGRPC := a.StartWorkflowBeta1(a.ctx(), &runtimev1.StartWorkflowRequest{WorkflowName: "order", InstanceId: "o", Input: []byte(input)})
	for _, err := range []error{ofSDK, ofGRPC} {
		assert.Equal(t, codes.AlreadyExists, status.Code(err))
		assert.ErrorContains(t, err, duplicate)
	}
	assert.EqualValues(t, 1, payments.Load())
}
