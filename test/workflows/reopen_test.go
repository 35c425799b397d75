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

func TestARetryContinuesSignedRelativesInTwoApps(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	signed := rig.Given{Config: configuration("{features: [{name: WorkflowHistorySigning, enabled: true}]}")}
	shop, bank := startApp(m, "shop", withMTLS(m, signed)), startApp(m, "bank", withMTLS(m, signed))
	order := func(bug error) code {
		return code{workflows: map[string]task.Workflow{"order": func(c *task.WorkflowContext) (any, error) {
			if err := c.CallChildWorkflow("payment", task.WithChildWorkflowAppID("bank"), task.WithChildWorkflowInstanceID("child")).Await(nil); err != nil {
				return nil, err
			}
			return "shipped", bug
		}}}
	}
	payment := failingCode(2)
	payment.workflows["payment"] = func(c *task.WorkflowContext) (any, error) { return nil, c.CallActivity("pay").Await(nil) }
	stop := shop.work(order(assert.AnError))
	bank.work(payment)
	retry := func(a *app, id, body string) string {
		return a.Call(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Retry), body).Body
	}

	require.Contains(t, shop.result(shop.run("order", api.WithInstanceID("i"))), "the bank is down")
	assert.JSONEq(t, `{"runtimeStatus": "FAILED", "activities": ["pay"], "children": ["child"]}`, retry(shop, "i", `{"dryRun": true}`))
	assert.JSONEq(t, `{"runtimeStatus": "RUNNING", "activities": ["pay"], "children": ["child"]}`, retry(shop, "i", ""))
	require.Contains(t, shop.result("i"), "the bank is down")
	assert.JSONEq(t, `{"runtimeStatus": "RUNNING", "activities": ["pay"], "children": ["child"], "parent": "i"}`, retry(bank, "child", ""))
	require.Contains(t, shop.result("i"), assert.AnError.Error())
	assert.Contains(t, retry(shop, "i", ""), workflowapi.CodeStillFails)

	// For fixed code, the child's attested result returns to the inbox.
	stop()
	shop.WaitLog("starts and events are stored")
	assert.Contains(t, retry(shop, "i", ""), workflowapi.CodeNoWorker)
	shop.work(order(nil))
	assert.JSONEq(t, `{"runtimeStatus": "RUNNING"}`, retry(shop, "i", ""))
	assert.Equal(t, `COMPLETED "shipped"`, shop.result("i"))
	assert.NotEmpty(t, shop.history("i"), "reading a history verifies it")
	assert.NotEmpty(t, bank.history("child"))
}

func TestASignedInstanceSavesALateResult(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	shop := startApp(m, "shop", withMTLS(m, rig.Given{Config: configuration("{features: [{name: WorkflowHistorySigning, enabled: true}]}")}))
	order := failingCode(1)
	order.workflows["approval"] = func(c *task.WorkflowContext) (any, error) { return "yes", c.WaitForSingleEvent("go", -1).Await(nil) }
	order.workflows["order"] = func(c *task.WorkflowContext) (any, error) {
		approval := c.CallChildWorkflow("approval", task.WithChildWorkflowInstanceID("child"))
		if err := c.CallActivity("pay").Await(nil); err != nil {
			return nil, err
		}
		return "shipped", approval.Await(nil)
	}
	shop.work(order)
	require.Contains(t, shop.result(shop.run("order", api.WithInstanceID("i"))), "the bank is down")
	// A dry run waits until the child is started, and a purge until the parent has the child's result.
	retry := workflowapi.InstancePath("i", workflowapi.Retry)
	require.Equal(t, http.StatusOK, shop.Call(http.MethodPost, retry, `{"dryRun": true}`).Status)
	require.Equal(t, http.StatusAccepted, shop.Call(http.MethodPost, "/v1.0/workflows/dapr/child/raiseEvent/go", "1").Status)
	require.Equal(t, `COMPLETED "yes"`, shop.result("child"))
	require.Equal(t, http.StatusAccepted, shop.Call(http.MethodPost, "/v1.0/workflows/dapr/child/purge", "").Status)

	assert.NotEmpty(t, shop.history("i"), "reading a history verifies the inbox")
	assert.JSONEq(t, `{"runtimeStatus": "RUNNING", "activities": ["pay"]}`, shop.Call(http.MethodPost, retry, "").Body)
	assert.Equal(t, `COMPLETED "shipped"`, shop.result("i"))
}
