package workflows

import (
	"net/http"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// The names and labels are those in the queries of Dapr's Grafana dashboard for workflows.
func TestTheSeriesOfDaprsWorkflowDashboard(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{})
	a.work(apiCode)
	id := a.run("greet", api.WithInstanceID("a"), api.WithInput("hi"))
	a.Call(http.MethodPost, "/v1.0/workflows/dapr/a/raiseEvent/name", `"you"`)
	require.Equal(t, `COMPLETED "HI YOU"`, a.result(id))
	require.Equal(t, "FAILED out of tea", a.result(a.run("broken")))

	const app = `app_id="shop",namespace="",`
	for _, series := range []string{
		`operation_count{` + app + `operation="create_workflow",status="success"} 2`,
		`operation_latency_bucket{` + app + `operation="add_event",status="success",le=`,
		`execution_count{` + app + `status="success",workflow_name="greet"} 1`,
		`execution_count{` + app + `status="failed",workflow_name="broken"} 1`,
		`execution_latency_bucket{` + app + `status="success",workflow_name="greet",le=`,
		`scheduling_latency_bucket{` + app + `workflow_name="greet",le=`,
		`activity_execution_count{activity_name="shout",` + app + `status="success"} 1`,
		`activity_execution_latency_bucket{activity_name="shout",` + app + `status="success",le=`,
	} {
		a.WaitMetric("dapr_runtime_workflow_" + series)
	}
}
