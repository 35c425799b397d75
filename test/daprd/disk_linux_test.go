package daprd

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

// With the default limit, a stall of the machine would hide the cause.
const patientComponents = `---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: patient}
spec:
  policies:
    timeouts: {DefaultComponentOutboundTimeoutPolicy: 1m}
`

func TestLocalDataOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk := smalldisk.New(t, 8)
	_, ready := localService(t, disk)
	local := ready()
	s := rig.StartSidecar(t, "shop", rig.Given{Resources: patientComponents +
		component("pubsub", "pubsub.jetstream", "natsURL=nats://"+local.Broker, "seedKey="+local.BrokerKey, "jwt=none", "streamName=topics") +
		component("store", "state.sqlite", "connectionString=file://"+filepath.Join(disk, "state.db"))})
	tracePort := servers.FreePort(t)
	require.NoError(t, local.Call(t.Context(), http.MethodPut, "/traces/"+tracePort, nil))
	value := strings.Repeat("x", 20_000)
	writes := []struct{ url, body, directory string }{
		{s.URL + "/v1.0/publish/pubsub/orders", `"%d` + value + `"`, disk + "/local/broker"},
		{s.URL + "/v1.0/state/store", `[{"key":"%d","value":"` + value + `"}]`, disk},
		{"http://127.0.0.1:" + tracePort + "/api/v2/spans", `[{"traceId":"1","id":"%d"}]`, disk + "/local/traces"},
	}
	count := 0
	write := func(url, body string) (stored bool, response string) {
		count++
		a, err := rig.Request(s.Client, http.MethodPost, url, fmt.Sprintf(body, count), "Content-Type: application/json")
		require.NoError(t, err)
		return a.Status < http.StatusMultipleChoices, a.Body
	}
	for _, w := range writes {
		stored, response := write(w.url, w.body)
		require.True(t, stored, response)
	}

	makeRoom := smalldisk.Fill(t, disk)
	for _, w := range writes {
		for range 2 { // the broker learns of the disk by the first one
			_, response := write(w.url, w.body)
			require.Contains(t, response, "the disk of "+w.directory+" is full; free some space there")
		}
	}

	makeRoom()
	for _, w := range writes {
		s.Await(w.url+" works again", func() bool {
			stored, _ := write(w.url, w.body)
			return stored
		})
	}
	var status struct{ Messages int }
	require.NoError(t, local.Call(t.Context(), http.MethodGet, "/status", &status))
	require.Equal(t, 2, status.Messages)
	require.Contains(t, s.Call("GET", "/v1.0/state/store/2", "").Body, value)
}
