package sdks

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestANewWorkflowWithRandomInputsOutlastsTwoDeployments(t *testing.T) {
	tier.Second(t, "needs the SDKs of two languages")
	t.Parallel()
	for name, code := range map[string]struct{ old, released []string }{
		"python":          {python(t, "1.19", "orders.py"), python(t, "1.19", "stamps.py")},
		"javascript-3.18": {javascript(t, "3.18", "orders.mjs"), javascript(t, "3.18", "stamps.mjs")},
		"javascript-3.19": {javascript(t, "3.19", "orders.mjs"), javascript(t, "3.19", "stamps.mjs")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, rig.Given{})
			s.deploy(code.old)
			s.start("stamps", "s", "tea", "s", "the workflow stamps is not registered")

			s.deploy(code.released)
			s.await("s", "approval pending")
			s.deploy(code.released)
			s.approve("s")
			s.await("s", `"runtimeStatus":"COMPLETED"`)
			history := s.get("s", workflowapi.HistoryPart)
			assert.Equal(t, 1, strings.Count(history, `"executionStalled"`))
			assert.Equal(t, 8, strings.Count(history, `"taskScheduled"`))
			assert.Equal(t, http.StatusConflict, s.Call(http.MethodPost, "/v1.0/workflows/dapr/stamps/start?instanceID=s", `"tea"`).Status)
		})
	}
}
