package sdks

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// With one slot, the retry can run only if the timeout has freed that.
func TestAWorkflowRetriesAndCatchesATimeout(t *testing.T) {
	tier.Second(t, "needs the SDKs of three languages")
	t.Parallel()
	s := newShop(t, rig.Given{Config: `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: config}
spec: {workflow: {activityTimeout: 300ms, maxConcurrentActivityInvocations: 1, globalMaxConcurrentActivityInvocations: 1}}
`})
	for id, command := range map[string][]string{
		"go":              {filepath.Join(s.bin, "orders")},
		"python":          python(t, "1.19", "orders.py"),
		"javascript-3.18": javascript(t, "3.18", "orders.mjs"),
		"javascript-3.19": javascript(t, "3.19", "orders.mjs"),
	} {
		s.deploy(command)
		s.start("persist", id, "", id, "executionCompleted")
		assert.Regexp(t, `retried (task failed with an error: )?ActivityTimeout`, s.get(id, ""))
		assert.Contains(t, s.get(id, workflowapi.HistoryPart),
			"the activity late has no result within its timeout of 300ms (spec.workflow.activityTimeout in the Configuration of the app shop)")
	}
	s.WaitLog("an activity has timed out")
}
