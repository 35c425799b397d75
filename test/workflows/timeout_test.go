package workflows

import (
	"path/filepath"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestTheAppThatRunsAnActivityLimitsItsTime(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	signed := func(workflow string) string {
		return configuration("{features: [{name: WorkflowHistorySigning, enabled: true}], workflow: " + workflow + "}")
	}
	config := filepath.Join(t.TempDir(), "config.yaml")
	replaceFile(t, config, signed("{activityTimeout: 50ms, activityTimeouts: [{name: hang, timeout: 0s}]}"))
	tools := mcpServer(serveGreet(t, func(*mcp.CallToolRequest, string) string {
		<-t.Context().Done()
		return ""
	}), "")
	shop := startApp(m, "shop", withMTLS(m, rig.Given{Config: signed("{activityTimeout: 1ns}")}))
	bank := startApp(m, "bank", withMTLS(m, rig.Given{Args: []string{"--config", config}, Resources: sqliteStore(m) + tools}))
	c, runs := trustCode(), make(chan struct{}, 10)
	c.activities["hang"] = func(task.ActivityContext) (any, error) {
		runs <- struct{}{}
		<-t.Context().Done()
		return "late", nil
	}
	shop.work(c)
	bank.work(c)

	id := shop.run("call-activity", api.WithInput("bank hang"))
	rig.Next(t, runs)
	assert.Regexp(t, "^FAILED .*ActivityTimeout.* 50ms", bank.result(bank.run(greet, api.WithInput(greetingOf("Ada")))))
	shop.waitStatus(id, "RUNNING")

	replaceFile(t, config, signed("{activityTimeouts: [{name: hang, timeout: 20ms}]}"))
	assert.Contains(t, shop.result(id),
		"ActivityTimeout: the activity hang has no result within its timeout of 20ms (spec.workflow.activityTimeouts in the Configuration of the app bank)")
	assert.Empty(t, runs, "the activity has run again")
	shop.WaitMetric(`dapr_runtime_workflow_attestation_verified_count{app_id="shop",attestation_kind="activity",attestation_result="ok"`)
	bank.WaitMetric(`dapr_runtime_workflow_activity_timeout_count{activity_name="hang",app_id="bank",namespace=""} 1`)
}
