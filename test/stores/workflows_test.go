package stores

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	durabletask "github.com/dapr/durabletask-go/client"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/flows"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// The shared suite runs for these stores in the directory raced.
func TestWorkflowsOnMySQLAndEtcd(t *testing.T) {
	t.Parallel()
	runWorkflows(t, spec("state.mysql", "v1", map[string]string{"connectionString": servers.MySQL(t)}))
	address := servers.Etcd(t)
	for _, version := range []string{"v1", "v2"} {
		runWorkflows(t, spec("state.etcd", version, map[string]string{"endpoints": address, "keyPrefixPath": version}))
	}
}

// runWorkflows starts a sidecar with the store. It runs a workflow with each kind of step, lists it and purges it.
func runWorkflows(t *testing.T, s component.Spec, lacks ...string) {
	t.Helper()
	t.Run("workflows on "+s.Type+" "+s.Version, func(t *testing.T) {
		resources := manifestOf(s) + "    - {name: actorStateStore, value: 'true'}\n"
		sidecar := rig.NewMachine(t).Start("flow", rig.Given{Program: "daprd-all", Resources: resources, Env: []string{"AWS_EC2_METADATA_DISABLED=true"}})
		ctx, cancel := context.WithTimeout(t.Context(), 3*rig.Deadline)
		defer cancel()
		registry, err := flows.Registry()
		require.NoError(t, err)
		require.NoError(t, durabletask.NewTaskHubGrpcClient(sidecar.Conn, telemetry.ForDriver(telemetry.Discard())).StartWorkItemListener(ctx, registry))

		// The name of the event is also the custom status. Its row is binary, and yet valid JSON.
		plan := flows.Plan{{Chain: 2}, {Timer: 10 * time.Millisecond}, {Event: `{"step":1}`}, {FanOut: 2}, {Children: []flows.Plan{{{Chain: 1}}}}}
		operator := flows.Client{HTTP: sidecar.Client, Sidecars: []string{"http://127.0.0.1:" + strconv.Itoa(sidecar.HTTPPort)}}
		ids, err := operator.Start(ctx, "order", plan)
		require.NoError(t, err)
		require.NoError(t, operator.Finish(ctx, ids, plan))
		id := ids[len(ids)-1]

		wantListed := func(want bool) {
			t.Helper()
			response := sidecar.Call(http.MethodGet, workflowapi.Path, "")
			if slices.Contains(lacks, statetest.KeyLists) {
				require.Contains(t, response.Body, "cannot list its keys")
				return
			}
			var page workflowapi.Page
			require.Equal(t, http.StatusOK, response.Status, response.Body)
			require.NoError(t, json.Unmarshal([]byte(response.Body), &page))
			require.Equal(t, want, slices.ContainsFunc(page.Instances, func(i workflowapi.Instance) bool { return i.ID == id }), response.Body)
		}
		wantListed(true)
		purged := sidecar.Call(http.MethodPost, "/v1.0/workflows/dapr/"+id+"/purge", "")
		require.Equal(t, http.StatusAccepted, purged.Status, purged.Body)
		require.Equal(t, http.StatusNotFound, sidecar.Call(http.MethodGet, workflowapi.InstancePath(id, ""), "").Status)
		wantListed(false)
	})
}
