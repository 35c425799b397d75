//go:build linux

package released

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/task"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// changeOutput is output for the commands that change workflows and jobs, and for delayed events, failures and logs.
func changeOutput(m *machine) (all []string) {
	m.initialise()
	m.write("events.yaml", m.read(".dapr/config.yaml")+
		"  workflow: {activityTimeout: 1h, lifecycleEvents: {pubsubname: pubsub, topic: orders, types: [failed], workflows: [checkout]}}\n")
	a := m.runWithoutWorker("shop", after, "--config", "events.yaml")
	registry := a.orders()
	require.NoError(m.t, errors.Join(
		registry.AddWorkflowN("checkout", func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallChildWorkflow("payment").Await(nil) }),
		registry.AddWorkflowN("payment", func(ctx *task.WorkflowContext) (any, error) { return nil, ctx.CallActivity("charge").Await(nil) }),
		registry.AddActivityN("charge", func(task.ActivityContext) (any, error) { return nil, errors.New("declined") }),
	))
	a.work(registry)
	run := func(commands ...string) { all = append(all, m.outputsOf(commands...)...) }
	request := func(method, path, body string) {
		all = append(all, m.fieldsOf(method+" "+path, a.call(method, path, body).body)...)
	}

	run("workflow run order --instance-id a --input event", "workflow run checkout --instance-id failed")
	a.awaitInstance("a", "RUNNING", "")
	run("workflow recover a", "workflow suspend a", "workflow resume a", "workflow raise-event a/go")
	a.awaitInstance("a", "COMPLETED", `"after,"`)
	run("workflow rerun a --new-instance-id b", "workflow purge a")
	all = append(all, m.fieldsOf("a lifecycle event", a.firstEvent())...)
	run("workflow history failed", "workflow explain failed")
	request(http.MethodGet, "/v1.0-alpha1/workflow-settings", "")

	for _, key := range []string{"a", "b"} {
		a.call(http.MethodPost, "/v1.0/publish/pubsub/carts?metadata.deliverAfter=1h&metadata.deliverKey="+key, `"hat"`)
	}
	request(http.MethodGet, "/v1.0-alpha1/topics?delayed=true", "")
	request(http.MethodGet, "/v1.0-alpha1/topics/pubsub/delayed?topic=carts", "")
	request(http.MethodPost, "/v1.0-alpha1/topics/pubsub/cancel", `{"topic":"carts","keys":["a","missing"]}`)
	run("publish --app-id shop --pubsub pubsub --topic carts --data 1 --deliver-after 2h", "topics delayed", "topics delayed carts", "topics cancel carts b")

	a.call(http.MethodPost, "/v1.0/jobs/nightly", workflowJob(`"dueTime":"1h","schedule":"@daily"`, "nothing"))
	request(http.MethodGet, "/v1.0/jobs/nightly", "")
	m.output("dapr", "scheduler", "export", "--output-file", "jobs.backup")
	run("jobs get app/shop/nightly", "jobs delete app/shop/nightly", "scheduler import --input-file jobs.backup --keep-existing", "jobs delete-all app/shop")

	// The names below "fields" come from single log lines, which may change.
	logged := m.fieldsOf("dapr logs", m.output("dapr", "logs", "shop", "--output", "json"))
	all = append(all, slices.DeleteFunc(logged, func(field string) bool { return strings.Contains(field, ".fields.") })...)

	var stderr strings.Builder
	refused := m.command("dapr", "publish", "--app-id", "shop", "--pubsub", "missing", "--topic", "carts", "--data", "1", "--output", "json")
	refused.Stderr = &stderr
	require.Error(m.t, refused.Run())
	return append(all, m.fieldsOf("a failure on standard error", stderr.String())...)
}

// firstEvent waits for an event, and returns its data.
func (a *durableApp) firstEvent() (data string) {
	eventually.True(a.t, func() bool {
		for _, call := range a.calls() {
			if rest, ok := strings.CutPrefix(call, "event "); ok {
				data = rest
				return true
			}
		}
		return false
	}, "%s gets an event", a.id)
	return data
}

// mcpTools lists the tools of "dapr mcp" with their arguments.
func mcpTools(m *machine) (all []string) {
	client := mcp.NewClient(&mcp.Implementation{Name: "released", Version: "1"}, nil)
	session, err := client.Connect(m.t.Context(), &mcp.CommandTransport{Command: m.command("dapr", "mcp", "--allow-changes")}, nil)
	require.NoError(m.t, err)
	defer session.Close()
	for tool, err := range session.Tools(m.t.Context(), nil) {
		require.NoError(m.t, err)
		text, err := json.Marshal(tool.InputSchema)
		require.NoError(m.t, err)
		var schema struct{ Properties map[string]any }
		require.NoError(m.t, json.Unmarshal(text, &schema))
		all = append(all, tool.Name)
		for argument := range schema.Properties {
			all = append(all, fmt.Sprint(tool.Name, ": ", argument))
		}
	}
	return all
}
