//go:build unix

package actors

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/authority"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestJobsFollowTheLeaderWithMTLS(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	dir := t.TempDir()
	sentry, wait, err := authority.Start(t.Context(), dir, "{enabled: true}")
	require.NoError(t, err)
	t.Cleanup(func() { _ = wait() })
	tls := []string{"--tls-enabled", "--sentry-address", sentry.Args[2], "--trust-anchors-file", filepath.Join(dir, "credentials", "ca.crt")}
	all := newReplicas(t, 3, "https", tls...)
	startReplicas(t, all...)
	placementPort := servers.FreePort(t)
	rig.Spawn(t, dir, "controlplane", append([]string{
		"placement", "--port", placementPort, "--initial-cluster", "dapr-placement-0=127.0.0.1:" + servers.FreePort(t), "--healthz-port=0", "--metrics-port=0",
		"--listen-address=127.0.0.1", "--healthz-listen-address=127.0.0.1", "--metrics-listen-address=127.0.0.1",
	}, tls...), nil)

	app, calls := jobApp(nil)
	s := rig.StartSidecar(t, "shop", rig.Given{Home: dir, AppPort: rig.ServeApp(t, app), Env: []string{sentry.Env}, Args: append(sentry.Args,
		"--scheduler-host-address", all[0].address+","+all[1].address+","+all[2].address, "--placement-host-address", "127.0.0.1:"+placementPort)})
	described := func() string { return s.Call(http.MethodGet, "/v1.0/metadata", "").Body }
	s.Await("placement has accepted the sidecar", func() bool { return strings.Contains(described(), "placement: connected") })
	scheduleJob(s, "kept", `{"dueTime":"1h"}`)
	var leader *replica
	s.Await("the sidecar is connected to the leader", func() bool {
		for _, r := range all {
			if strings.Contains(described(), `"connected_addresses":["`+r.address+`"]`) {
				leader = r
			}
		}
		return leader != nil
	})

	leader.Kill()
	s.Await("a new leader takes a job", func() bool {
		return s.Call(http.MethodPost, "/v1.0/jobs/after", `{"dueTime":"0s","overwrite":true}`).Status == http.StatusNoContent
	})
	require.Equal(t, "after", rig.Next(t, calls).name)
	require.Equal(t, []string{"kept"}, jobNames(s, "?prefix=k"))
}
