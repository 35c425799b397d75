package workflows

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestFailedRunsAndUndecidedEventsAreSignedAndEncrypted(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	keys := filepath.Join(m.Home, "keys.json")
	replaceFile(t, keys, fmt.Sprintf(`{"primary": %q}`, strings.Repeat("ab", 32)))
	a := startApp(m, "shop", withMTLS(m, rig.Given{
		Config: configuration(`{features: [{name: WorkflowHistorySigning, enabled: true}], workflow: {keys: [{name: ticket, key: input}]}}`),
		Resources: sqliteStore(m) + fmt.Sprintf(`    - {name: encryptActorState, value: "true"}
    - {name: primaryEncryptionKey, secretKeyRef: {name: primary}}
auth: {secretStore: keys}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: keys}
spec: {type: secretstores.local.file, version: v1, metadata: [{name: secretsFile, value: %q}]}
`, keys),
	}))
	var nonce atomic.Int64 // It makes the event "mail" undecided.
	a.work(code{workflows: map[string]task.Workflow{"ticket": func(ctx *task.WorkflowContext) (any, error) {
		_ = ctx.WaitForSingleEvent("close", -1).Await(nil)
		return nil, fmt.Errorf("planned %d", nonce.Add(1))
	}}})
	post := func(path string) {
		res := a.Call(http.MethodPost, path, "")
		require.Less(t, res.Status, 300, res.Body)
	}
	explain := func(id string) workflowapi.Explanation {
		return getJSON[workflowapi.Explanation](a, workflowapi.InstancePath(id, workflowapi.ExplainPart))
	}
	failures := func() []workflowapi.Instance {
		return getJSON[workflowapi.Page](a, workflowapi.Path+"?status=FAILED&key=acme").Instances
	}
	id := strings.Repeat("x", 1024)
	for _, event := range []string{"mail", "close"} {
		post("/v1.0/workflows/dapr/" + id + "/raiseEvent/" + event + "/orStart/ticket?input=%22acme%22")
	}
	a.Await("the event is kept", func() bool { return len(failures()) == 2 })
	kept := failures()[0].ID
	require.Equal(t, id, explain(kept).EventsOf)

	post(workflowapi.InstancePath(kept, workflowapi.Rerun))
	a.waitStatus(api.InstanceID(id), "RUNNING")
	require.Len(t, failures(), 1)
	run := failures()[0].ID
	assert.Equal(t, run, explain(id).LastFailedRun)
	assert.Equal(t, id, explain(run).RunOf)
	assert.Contains(t, a.result(api.InstanceID(run)), "planned")
	post(workflowapi.InstancePath(run, workflowapi.Rerun))
	post(workflowapi.InstancePath(run, workflowapi.Purge))
	a.Await("the rerun gets the same events, and fails too", func() bool { return len(failures()) > 0 })
	for _, left := range failures() {
		assert.NotEqual(t, run, left.ID)
	}
}
