package sdks

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/workflowapi"
	"github.com/hyperdapr/dapr/test/rig"
)

const stallOnMismatch = "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: config}\nspec: {workflow: {onCodeMismatch: stall}}\n"

func TestARollbackHealsEveryInstance(t *testing.T) {
	t.Parallel()
	bin, err := checkPrograms()
	require.NoError(t, err)
	node, err := exec.LookPath("node")
	require.NoError(t, err)
	script, err := filepath.Abs("javascript/orders.mjs")
	require.NoError(t, err)
	for name, command := range map[string][]string{"go": {filepath.Join(bin, "orders")}, "python": python(t, "1.19", "orders.py"), "javascript": {node, script}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &shop{app: newWorld(t).newApp("shop", "", rig.Given{Config: stallOnMismatch}), t: t}
			ran := "RAN=" + filepath.Join(t.TempDir(), "ran")
			deploy := func(steps string) {
				if s.worker != nil {
					s.worker.Kill()
				}
				s.worker = s.spawn(t, slices.Concat(command, strings.Fields(steps)), ran)
			}
			get := func(id, part string) string {
				return s.Call(http.MethodGet, workflowapi.InstancePath(id, part), "").Body
			}
			await := func(id, text string) {
				s.Await(id+" shows "+text, func() bool { return strings.Contains(get(id, workflowapi.ExplainPart), text) })
			}
			approve := func(id string) {
				s.Await("the event is taken", func() bool {
					return s.Call(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Raise), `{"event": "approval"}`).Status == http.StatusNoContent
				})
			}
			changes := []struct{ id, steps, why string }{
				{"reordered", "charge reserve pack", "step 1 of order was reserve, and is now charge"},
				{"removed", "reserve charge", "step 3 of order was pack, and is now "},
				{"renamed", "reserve pay pack", "step 2 of order was charge, and is now pay"},
			}

			deploy("reserve charge pack")
			for _, c := range changes {
				s.start("order", c.id, "tea", c.id, `"name":"pack"`)
				await(c.id, `"kind":"event"`)
			}
			s.start("order", "charging", "charge", "charging", `"name":"charge"`)
			for _, c := range changes {
				deploy(c.steps)
				approve(c.id)
				await(c.id, "a worker whose code fits the history: "+c.why)
			}
			await("charging", "the worker has not registered the activity charge")

			deploy("reserve charge pack")
			for _, c := range changes {
				await(c.id, `"runtimeStatus":"COMPLETED"`)
				assert.Equal(t, 3, strings.Count(get(c.id, workflowapi.HistoryPart), `"taskScheduled"`))
			}
			assert.NotContains(t, get("charging", workflowapi.HistoryPart), "taskFailed")

			s.start("order", "unprotected", "tea", "unprotected", `"name":"pack"`)
			await("unprotected", `"kind":"event"`)
			require.NoError(t, os.WriteFile(s.ConfigFile, []byte(strings.Replace(stallOnMismatch, "stall", "fail", 1)), 0o600))
			s.Signal(syscall.SIGHUP)
			s.WaitLog("Dapr has reloaded")
			deploy("reserve charge")
			approve("unprotected")
			await("unprotected", `"runtimeStatus":"FAILED"`)
			assert.Contains(t, get("unprotected", ""), "spec.workflow.onCodeMismatch")
		})
	}
}
