package workflows

import (
	"net/http"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/workflowapi"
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
