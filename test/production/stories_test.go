//go:build linux

package production

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"syscall"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// startPatterns starts samples/patterns, and waits until it has run a workflow.
func (m *machine) startPatterns() *rig.Process {
	m.t.Helper()
	p := m.start("dapr run --app-id patterns -- python3 patterns/python/app.py", "work item stream established")
	m.await("dapr workflow run quote -a patterns --input []", "started successfully")
	return p
}

func (m *machine) startCarts() *rig.Process {
	m.t.Helper()
	return m.start("dapr run --app-id carts --app-port "+servers.FreePort(m.t)+" -- node carts/app.js", "Takings so far")
}

// awaitStatus waits until an instance of samples/patterns has a status.
func (m *machine) awaitStatus(id, status string) {
	m.t.Helper()
	m.await("dapr workflow list -a patterns", " "+id+" +"+status)
}

// sidecar returns the only running sidecar.
func (m *machine) sidecar() instances.Instance {
	m.t.Helper()
	all, err := instances.List(rig.Registry(m.home))
	require.NoError(m.t, err)
	require.Len(m.t, all, 1)
	return all[0]
}

func (m *machine) get(url string, headers ...string) rig.Answer {
	m.t.Helper()
	response, err := rig.Request(new(http.Client), http.MethodGet, url, "", headers...)
	require.NoError(m.t, err)
	return response
}

// askAgent calls a tool of "dapr mcp", and returns its result as JSON.
func (m *machine) askAgent(tool, arguments string) string {
	m.t.Helper()
	session, err := mcp.NewClient(&mcp.Implementation{Name: "test"}, nil).Connect(m.t.Context(), &mcp.CommandTransport{Command: m.command("exec dapr mcp")}, nil)
	require.NoError(m.t, err)
	defer session.Close()
	result, err := session.CallTool(m.t.Context(), &mcp.CallToolParams{Name: tool, Arguments: json.RawMessage(arguments)})
	require.NoError(m.t, err)
	text, err := json.Marshal(result)
	require.NoError(m.t, err)
	require.False(m.t, result.IsError, "%s", text)
	return string(text)
}

// The payloads that this test looks for in the database begin with "private-".
func TestWorkflows(t *testing.T) {
	t.Parallel()
	m := newDeployment(t)
	m.sh("dapr lint --strict production/config.yaml production/resources")
	app := m.startPatterns()

	t.Log("The sidecar has a certificate from sentry, demands the token, and keeps the key from the app.")
	api := fmt.Sprintf("http://127.0.0.1:%d/v1.0", m.sidecar().HTTPPort)
	assert.Regexp(t, `dapr_sentry_cert_sign_success_total\S* 1\n`, m.get(m.sentry.Metrics).Body)
	assert.Equal(t, http.StatusUnauthorized, m.get(api+"/metadata").Status)
	assert.Equal(t, http.StatusForbidden, m.get(api+"/secrets/secrets/stateKey", "dapr-api-token: "+token).Status)

	t.Log("A tenant at its rate holds up no other tenant.")
	for _, id := range []string{"acme-1", "acme-2", "acme-3"} {
		m.sh(`dapr workflow run review --input '{"tenant": "acme", "item": "private-desk"}' -i ` + id)
		m.await("dapr workflow history "+id, "TaskCompleted")
	}
	m.sh(`dapr workflow run review -i acme-4 --input '{"tenant": "acme"}'
		dapr workflow run review -i globex-1 --input '{"tenant": "globex"}'`)
	m.await("dapr workflow history globex-1", "TaskCompleted")
	m.await("dapr workflow explain acme-4", "3/1h")
	assert.NotContains(t, m.sh("dapr workflow list --filter-key globex"), "acme")

	t.Log("Instances survive kill -9.")
	m.sh(`dapr workflow run quote -i failed --input '["private-boat"]'
		dapr workflow raise-event ann/command --or-start cart --input '{"add": "private-hat"}'
		dapr workflow run batch -i parent --input '["a", "b"]'`)
	require.NoError(t, syscall.Kill(m.sidecar().PID, syscall.SIGKILL))
	app.Wait()
	app = m.startPatterns()
	m.sh(`dapr workflow raise-event acme-1/decision --input '{"approved": true}'
		for command in '{"add": "private-cap"}' '{"checkout": true}' '{"add": "private-tie"}'; do
			dapr workflow raise-event ann/command --or-start cart --input "$command"
		done`)
	app.WaitLog("bought ['private-hat', 'private-cap'] for ann")
	m.await("dapr workflow explain ann", `\["private-tie"\]`)
	for _, id := range []string{"acme-1", "parent", "parent-b"} {
		m.awaitStatus(id, "COMPLETED")
	}

	t.Log("A failure can be read with every tool, and rerun.")
	m.awaitStatus("failed", "FAILED")
	const failure = "unknown item: private-boat"
	pages := map[string]string{"/workflow?app=patterns&id=failed": failure, "/workflows?app=patterns": "globex-1"}
	m.dashboardShows("", pages)
	assert.Contains(t, m.askAgent("workflows", `{"app": "patterns", "id": "failed"}`), failure)
	assert.Contains(t, m.askAgent("workflows", `{"app": "patterns", "id": "acme-1", "history": true}`), "private-desk")
	m.sh(`dapr workflow run deliver -i careless --input "to ` + stateKey + `"`)
	m.awaitStatus("careless", "COMPLETED")
	assert.NotContains(t, m.askAgent("workflows", `{"app": "patterns", "id": "careless"}`), stateKey)
	m.sh("dapr workflow rerun failed --new-instance-id again --input hat; dapr workflow rerun parent --new-instance-id parent2")
	m.awaitStatus("again", "COMPLETED")
	m.awaitStatus("parent2", "COMPLETED")

	t.Log("The database has signatures, no payload, and nothing of a purged family.")
	assert.Contains(t, m.rows(), "||parent-a||signature")
	assert.NotContains(t, m.rows(), "private-")
	m.sh("dapr workflow purge parent parent2")
	assert.NotContains(t, m.rows(), "||parent")

	t.Log("The check passes the same code and rejects other code, without the key.")
	assert.Contains(t, m.sh("SECRETS_FILE= dapr workflow check --start-timeout 1m --save saved -- python3 patterns/python/app.py"), "fits 5 of 5")
	assert.Contains(t, m.sh(`sed -i '/call_activity(notify/d' patterns/python/approval.py
		! dapr workflow check --from saved -- python3 patterns/python/app.py`), "4 of 5 instance(s) of patterns did not pass")

	t.Log("A failed instance outlives the event that starts its successor.")
	m.sh("dapr workflow raise-event bob/decision --or-start review --start-input private-lamp --input {}")
	m.awaitStatus("bob", "FAILED")
	m.sh(`dapr workflow raise-event bob/decision --or-start review --start-input rug --input '{"approved": true}'`)
	m.awaitStatus("bob", "COMPLETED")
	moved := regexp.MustCompile(`bob-failed-\S+`).FindString(m.sh("dapr workflow list --filter-status FAILED"))
	assert.Contains(t, m.sh("dapr workflow history -o json "+moved), "private-lamp")
	m.sh("dapr workflow rerun --new-instance-id bob2 " + moved)
	app.WaitLog("please review private-lamp in the instance bob2")
	assert.NotContains(t, m.rows(), "private-")

	t.Log("The dashboard reads the data of the stopped app.")
	app.Stop()
	m.dashboardShows("--kept", pages)
}

func TestCallsEventsAndState(t *testing.T) {
	t.Parallel()
	m := newDeployment(t)
	m.start("dapr run -f checkout", "shop")
	m.await(`dapr publish -i shop -p pubsub -t web-orders -d '{"id": "a1", "item": "scarf", "count": 2, "tenant": "outlet"}'`, "success")
	m.await("dapr invoke -a payment -m receipts/a1 -v GET", `"total": 40`)
	assert.Regexp(t, "a1 +COMPLETED", m.sh("dapr workflow list -a shop --filter-key outlet"))
	assert.Contains(t, m.rows(), "payment||a1")
	assert.NotContains(t, m.rows(), "scarf")

	m.start("dapr run --app-id nodeapp --app-port "+servers.FreePort(t)+" -- node hello/node/app.js", "up and running")
	m.start("dapr run --app-id pythonapp -- python3 hello/python/app.py", "up and running")
	m.await("dapr invoke -a nodeapp -m order -v GET", "orderId")
}
