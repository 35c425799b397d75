package workflows

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/authority"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestThreeRenewalsOfTheAuthorityUnderTraffic(t *testing.T) {
	tier.Second(t, "waits a minute for three renewals")
	t.Parallel()
	m := rig.NewMachine(t)
	dir := t.TempDir()
	ca, wait, err := authority.Start(t.Context(), dir, "{}", "--issuer-ttl=40s")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, wait()) })
	roots := func() string {
		text, err := os.ReadFile(filepath.Join(dir, "credentials", "ca.crt"))
		require.NoError(t, err)
		return string(text)
	}
	start := func(appID string) *app {
		a := startApp(m, appID, rig.Given{
			Config: configuration("{features: [{name: WorkflowHistorySigning, enabled: true}]}"),
			Args:   slices.Clone(ca.Args), Env: []string{"DAPR_TRUST_ANCHORS=" + roots()},
		})
		a.work(trustCode())
		return a
	}

	shop, bank := start("shop"), start("bank")
	var waiting []api.InstanceID
	for _, newcomer := range []string{"first", "second", "third"} {
		id := shop.run("wait")
		shop.waitStatus(id, "RUNNING")
		waiting = append(waiting, id)
		before := roots()
		eventually.Within(t, 2*time.Minute, func() bool {
			require.Equal(t, `COMPLETED "charged"`, shop.call("call-activity", "bank charge"))
			time.Sleep(100 * time.Millisecond) // leaves CPU time to parallel tests
			return roots() != before
		}, "the authority is renewed")
		// Only a new connection verifies certificates.
		require.Equal(t, `COMPLETED "charged"`, start(newcomer).call("call-activity", "bank charge"))
	}
	require.NotContains(t, shop.Log()+bank.Log(), "x509")

	shop.Stop()
	shop = start("shop") // reads the histories from the store
	for _, id := range waiting {
		require.NoError(t, shop.client.RaiseEvent(shop.ctx(), id, "go"))
		require.Equal(t, `COMPLETED "done"`, shop.result(id))
	}
}
