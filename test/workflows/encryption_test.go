package workflows

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

var firstKey, secondKey = strings.Repeat("1a", 32), strings.Repeat("2b", 32)

// startEncrypting starts an app with the actor type Cart and the workflow "order", whose store has keys.
func startEncrypting(m *rig.Machine, encrypt bool, primary, old string) *app {
	m.T.Helper()
	port := rig.ServeApp(m.T, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/dapr/config" {
			fmt.Fprint(w, `{"entities":["Cart"]}`)
		}
	}))
	writeKeys(m, primary, old)
	a := startApp(m, "shop", rig.Given{AppPort: port, Resources: sqliteStore(m) + fmt.Sprintf(`    - {name: encryptActorState, value: "%t"}
    - {name: primaryEncryptionKey, secretKeyRef: {name: primary}}
    - {name: oldEncryptionKeys, secretKeyRef: {name: old}}
auth: {secretStore: keys}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: keys}
spec: {type: secretstores.local.file, version: v1, metadata: [{name: secretsFile, value: %q}]}
`, encrypt, filepath.Join(m.Home, "keys.json"))})
	a.work(code{
		workflows: map[string]task.Workflow{"order": func(ctx *task.WorkflowContext) (any, error) {
			ctx.SetCustomStatus("secret-custom-status")
			_ = ctx.CallActivity("fail", task.WithActivityInput("secret-activity-input")).Await(nil)
			if err := ctx.CallActivity("succeed").Await(nil); err != nil {
				return nil, err
			}
			return "secret-workflow-result", ctx.WaitForSingleEvent("go", -1).Await(nil)
		}},
		activities: map[string]task.Activity{
			"fail":    func(task.ActivityContext) (any, error) { return nil, errors.New("secret-error-message") },
			"succeed": func(task.ActivityContext) (any, error) { return "secret-activity-result", nil },
		},
	})
	return a
}

func writeKeys(m *rig.Machine, primary, old string) {
	m.T.Helper()
	require.NoError(m.T, os.WriteFile(filepath.Join(m.Home, "keys.json"), fmt.Appendf(nil, `{"primary":%q,"old":%q}`, primary, old), 0o600))
}

const cartState, symptoms = "/v1.0/actors/Cart/1/state", "/v1.0-alpha1/symptoms"

func (a *app) fillCart() {
	a.T.Helper()
	a.Await("the actor is active", func() bool {
		return a.Call(http.MethodPost, "/v1.0/actors/Cart/1/method/m", "").Status == http.StatusOK
	})
	a.Call(http.MethodPost, cartState, `[{"operation":"upsert","request":{"key":"items","value":"secret-actor-state"}}]`).Is(a.T, http.StatusNoContent, "")
}

// contains looks for a text as it is, in hexadecimal, and in base64 at each of the three alignments.
func contains(data []byte, text string) bool {
	found := bytes.Contains(data, []byte(text)) || bytes.Contains(data, []byte(hex.EncodeToString([]byte(text))))
	for skip := range 3 {
		whole := text[skip : skip+(len(text)-skip)/3*3]
		found = found || bytes.Contains(data, []byte(base64.StdEncoding.EncodeToString([]byte(whole))))
	}
	return found
}

func TestTheFilesOfAnEncryptedStoreHaveNoPayload(t *testing.T) {
	t.Parallel()
	for _, encrypt := range []bool{true, false} {
		t.Run(fmt.Sprint(encrypt), func(t *testing.T) {
			t.Parallel()
			m := rig.NewMachine(t)
			a := startEncrypting(m, encrypt, firstKey, "")
			id := a.run("order", api.WithInput("secret-workflow-input"))
			require.NoError(t, a.client.RaiseEvent(a.ctx(), id, "go", api.WithEventPayload("secret-event-data")))
			require.Equal(t, `COMPLETED "secret-workflow-result"`, a.result(id))
			a.fillCart()
			a.Call(http.MethodGet, cartState+"/items", "").Is(t, http.StatusOK, `"secret-actor-state"`)
			assert.Contains(t, a.Call(http.MethodGet, workflowapi.InstancePath(string(id), workflowapi.HistoryPart), "").Body, "secret-event-data")
			a.Kill() // The write-ahead log stays, with all versions of the rows.

			names, err := filepath.Glob(filepath.Join(m.Home, "state.db*"))
			require.NoError(t, err)
			var files []byte
			for _, name := range names {
				data, err := os.ReadFile(name)
				require.NoError(t, err)
				files = append(files, data...)
			}
			for kind := range strings.FieldsSeq("workflow-input workflow-result activity-input activity-result error-message event-data custom-status actor-state") {
				assert.Equal(t, !encrypt, contains(files, "secret-"+kind), kind)
			}
		})
	}
}

func TestAMissingKeyStallsAnInstanceUntilItIsBack(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	a := startEncrypting(m, true, firstKey, "")
	for _, id := range []api.InstanceID{"kept", "lost", "ended"} {
		a.run("order", api.WithInstanceID(id))
	}
	require.NoError(t, a.client.RaiseEvent(a.ctx(), "ended", "go"))
	a.result("ended")
	a.fillCart()
	a.Kill()

	const missing = "is missing: add it to the component's oldEncryptionKeys"
	a = startEncrypting(m, true, secondKey, "")
	a.waitStatus("kept", "STALLED")
	a.Await("an event is refused", func() bool { return strings.Contains(fmt.Sprint(a.client.RaiseEvent(a.ctx(), "kept", "go")), missing) })
	for _, path := range []string{
		workflowapi.Path, workflowapi.InstancePath("kept", workflowapi.ExplainPart), workflowapi.InstancePath("ended", ""), symptoms, cartState + "/items",
	} {
		assert.Contains(t, a.Call(http.MethodGet, path, "").Body, missing, path)
	}
	assert.Contains(t, a.Call(http.MethodPost, workflowapi.InstancePath("ended", workflowapi.Purge), "").Body, missing)
	a.Call(http.MethodPost, workflowapi.InstancePath("lost", workflowapi.Purge), `{"force":true}`).Is(t, http.StatusNoContent, "")
	assert.Equal(t, http.StatusNotFound, a.Call(http.MethodGet, workflowapi.InstancePath("lost", ""), "").Status)

	writeKeys(m, secondKey, firstKey)
	a.waitStatus("kept", "RUNNING")
	require.NoError(t, a.client.RaiseEvent(a.ctx(), "kept", "go"))
	assert.Equal(t, `COMPLETED "secret-workflow-result"`, a.result("kept"))
	assert.Equal(t, `COMPLETED "secret-workflow-result"`, a.result("ended"))
	a.Call(http.MethodGet, cartState+"/items", "").Is(t, http.StatusOK, `"secret-actor-state"`)
	a.Await("the symptom is gone", func() bool { return !strings.Contains(a.Call(http.MethodGet, symptoms, "").Body, missing) })
}
