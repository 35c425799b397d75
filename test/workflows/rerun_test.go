package workflows

import (
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// The rerun is created without a worker, so the results that it has copied wait in its inbox, and are verified there.
func TestARerunFromFailureKeepsSignedResults(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	a := startApp(m, "shop", withMTLS(m, rig.Given{Config: configuration(`{features: [{name: WorkflowHistorySigning, enabled: true}]}`)}))
	var charges, packs atomic.Int32
	hasFailed := make(chan struct{})
	shop := code{
		workflows: map[string]task.Workflow{
			"parcel": func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("pack").Await(nil) },
			"order": func(ctx *task.WorkflowContext) (any, error) {
				charge, pack, parcel := ctx.CallActivity("charge"), ctx.CallActivity("pack"), ctx.CallChildWorkflow("parcel")
				if err := errors.Join(charge.Await(nil), pack.Await(nil), parcel.Await(nil)); err != nil {
					return nil, errors.Join(err, ctx.CallActivity("apologize").Await(nil))
				}
				return "shipped", nil
			},
		},
		activities: map[string]task.Activity{
			"apologize": func(task.ActivityContext) (any, error) { return nil, nil },
			"pack": func(task.ActivityContext) (any, error) {
				<-hasFailed
				return packs.Add(1), nil
			},
			"charge": func(task.ActivityContext) (any, error) {
				if charges.Add(1) == 1 {
					return nil, errors.New("the bank is down")
				}
				return nil, nil
			},
		},
	}
	stop := a.work(shop)
	id := a.run("order", api.WithInstanceID("first"))
	a.Await("the charge has failed", func() bool {
		return slices.ContainsFunc(a.history(id), func(e *protos.HistoryEvent) bool { return e.GetTaskFailed() != nil })
	})
	close(hasFailed)
	require.Contains(t, a.result(id), "the bank is down")
	path := workflowapi.InstancePath("first", workflowapi.RerunFromFailure)
	assert.Contains(t, a.Call(http.MethodPost, path, "{}").Body, "may have undone earlier steps")
	assert.Equal(t, http.StatusBadRequest, a.Call(http.MethodPost, path, `{"data": "1"}`).Status)
	stop()
	a.WaitLog("starts and events are stored")

	response := a.Call(http.MethodPost, path, `{"newInstanceID": "second", "force": true}`)
	require.Equal(t, http.StatusCreated, response.Status, response.Body)
	require.NotEmpty(t, a.history("second"))
	a.work(shop)
	assert.Equal(t, `COMPLETED "shipped"`, a.result("second"))
	assert.Equal(t, []int32{2, 2}, []int32{charges.Load(), packs.Load()})
}
