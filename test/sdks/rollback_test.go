package sdks

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const emptyConfiguration = "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: config}\n"

func TestARollbackHealsEveryInstance(t *testing.T) {
	tier.Second(t, "needs the SDKs of three languages")
	t.Parallel()
	bin, err := checkPrograms()
	require.NoError(t, err)
	for name, command := range map[string][]string{
		"go":              {filepath.Join(bin, "orders")},
		"python":          python(t, "1.19", "orders.py"),
		"javascript-3.18": javascript(t, "3.18", "orders.mjs"),
		"javascript-3.19": javascript(t, "3.19", "orders.mjs"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, rig.Given{Config: emptyConfiguration})
			deploy := func(steps string) { s.deploy(slices.Concat(command, strings.Fields(steps))) }
			changes := []struct{ id, steps, why string }{
				{"reordered", "charge reserve pack", "step 1 of order was reserve, and is now charge"},
				{"removed", "reserve charge", "step 3 of order was pack, and is now "},
				{"renamed", "reserve pay pack", "step 2 of order was charge, and is now pay"},
			}

			deploy("reserve charge pack")
			for _, c := range changes {
				s.start("order", c.id, "tea", c.id, `"name":"pack"`)
				s.await(c.id, `"kind":"event"`)
			}
			s.start("order", "charging", "charge", "charging", `"name":"charge"`)
			for _, c := range changes {
				deploy(c.steps)
				s.approve(c.id)
				s.await(c.id, "a worker whose code fits the history: "+c.why)
			}
			s.await("charging", "the worker has not registered the activity charge")

			deploy("reserve charge pack")
			for _, c := range changes {
				s.await(c.id, `"runtimeStatus":"COMPLETED"`)
				assert.Equal(t, 3, strings.Count(s.get(c.id, workflowapi.HistoryPart), `"taskScheduled"`))
			}
			assert.NotContains(t, s.get("charging", workflowapi.HistoryPart), "taskFailed")

			s.start("order", "unprotected", "tea", "unprotected", `"name":"pack"`)
			s.await("unprotected", `"kind":"event"`)
			require.NoError(t, os.WriteFile(s.ConfigFile, []byte(emptyConfiguration+"spec: {workflow: {onCodeMismatch: fail}}\n"), 0o600))
			s.Signal(syscall.SIGHUP)
			s.WaitLog("Dapr has reloaded")
			deploy("reserve charge")
			s.approve("unprotected")
			s.await("unprotected", `"runtimeStatus":"FAILED"`)
			assert.Contains(t, s.get("unprotected", ""), "spec.workflow.onCodeMismatch")
		})
	}
}
