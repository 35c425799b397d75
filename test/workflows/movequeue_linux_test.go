package workflows

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestAFullQueueMovesWithItsApp(t *testing.T) {
	tier.Second(t, "starts the CLI and Redis")
	t.Parallel()
	shop := newMovingShop(t)
	source := sqlitePlace(rig.NewMachine(t), "state.db")
	target := newPlace(rig.NewMachine(t), "statestore", "state.redis", "redisHost", servers.Redis(t))
	for _, p := range []place{source, target} {
		replaceFile(t, filepath.Join(p.Home, "signing.yaml"), configuration("{mtls: {enabled: true}, features: [{name: WorkflowHistorySigning, enabled: true}], "+
			"workflow: {keys: [{name: order, key: input}], workflowConcurrencyLimits: [{name: order, maxRunning: 1}]}}"))
	}
	// The first letter of an ID is its key. The IDs descend, so a queue that was rebuilt in the order of the rows would differ.
	start := func(a *app, id, options string) {
		response := a.Call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID="+id+options, `"`+id[:1]+`"`)
		require.Equal(t, http.StatusAccepted, response.Status, response.Body)
	}
	const ordered = "&dapr.workflow.ordering_key=live"
	a := source.start(shop)
	for _, id := range []string{"b9", "b8", "b7", "a9", "a8"} {
		start(a, id, "")
	}
	start(a, "b6", ordered)
	start(a, "c9", ordered)
	a.waitStatus("b9", "RUNNING")
	a.Stop()

	file := filepath.Join(t.TempDir(), "shop.state")
	require.Contains(t, exits(source.transfer("export", "-o", file), 0), "7 workflows")
	require.NoError(t, os.CopyFS(filepath.Join(target.Folder, "authority"), os.DirFS(filepath.Join(source.Folder, "authority"))))
	exits(target.transfer("import", "-f", file), 0)
	a = target.start(shop)
	start(a, "a7", "")

	// The keys take turns, and c9 joins only after the end of b6.
	order := []api.InstanceID{"b9", "b8", "a9", "b7", "a8", "b6", "a7", "c9"}
	for i, id := range order {
		a.waitStatus(id, "RUNNING")
		for _, later := range order[i+1:] {
			found, err := a.hub.GetInstance(a.ctx(), &protos.GetInstanceRequest{InstanceId: string(later)})
			require.NoError(t, err)
			require.Equal(t, "PENDING", statusOf(found.GetWorkflowState()), "%s while %s runs", later, id)
		}
		require.NoError(t, a.client.RaiseEvent(a.ctx(), id, "go"))
		require.Equal(t, `COMPLETED "done"`, a.result(id))
	}
}
