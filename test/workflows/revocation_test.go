package workflows

import (
	"encoding/json"
	"fmt"
	"net/http"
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

func startRevocation(t *testing.T, home string, flags ...string) *rig.Process {
	t.Helper()
	return rig.Spawn(t, home, "dapr", append([]string{"mtls", "renew-certificate", "--revoke"}, flags...), nil)
}

func startAuthority(t *testing.T, flags ...string) rig.Given {
	t.Helper()
	ca, wait, err := authority.Start(t.Context(), t.TempDir(), "{}", flags...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, wait()) })
	return rig.Given{Args: ca.Args, Env: []string{ca.Env}}
}

func TestRevocationUnderTraffic(t *testing.T) {
	tier.Second(t, "waits several times until sentry has read its files")
	t.Parallel()
	m := rig.NewMachine(t)
	// Every sidecar starts with the first root, as in an old pod.
	given := withMTLS(m, rig.Given{
		Config:  configuration("{features: [{name: WorkflowHistorySigning, enabled: true}]}"),
		AppPort: rig.ServeApp(t, http.NotFoundHandler()),
	})
	start := func(appID string) *app {
		a := startApp(m, appID, given)
		a.work(trustCode())
		return a
	}
	shop, bank := start("shop"), start("bank")
	m.Start("without-mtls", rig.Given{})
	m.Start("of-another-authority", startAuthority(t))
	waiting := shop.run("wait")
	shop.waitStatus(waiting, "RUNNING")
	backup := t.TempDir()
	require.NoError(t, os.CopyFS(backup, os.DirFS(filepath.Join(m.Folder, "authority"))))
	callWithOldKey := func() int {
		restored := m.Start("restored", startAuthority(t, "--issuer-credentials", backup))
		defer restored.Stop()
		return restored.Call(http.MethodGet, "/v1.0/invoke/bank/method/balance", "").Status
	}
	require.Equal(t, http.StatusNotFound, callWithOldKey())

	var finished []api.InstanceID
	trafficUntil := func(done func() bool) {
		eventually.Within(t, 2*time.Minute, func() bool {
			id := shop.run("call-activity", api.WithInput("bank charge"))
			require.Equal(t, `COMPLETED "charged"`, shop.result(id))
			finished = append(finished, id)
			return done()
		}, "the revocation goes on")
	}
	for newcomer, step := range []string{"have certificates of the new key", "refuse the old key"} {
		killed := startRevocation(t, m.Home)
		reached := make(chan struct{})
		go func() {
			defer close(reached)
			killed.WaitLog(step)
			killed.Kill()
		}()
		trafficUntil(func() bool { return !killed.Running() })
		<-reached
		// Only a new connection verifies certificates.
		require.Equal(t, `COMPLETED "charged"`, start(fmt.Sprint("newcomer", newcomer)).call("call-activity", "bank charge"))
	}
	last := startRevocation(t, m.Home)
	trafficUntil(func() bool { return !last.Running() })
	require.Zero(t, last.Wait(), last.Log())
	require.Regexp(t, `(?s)Continuing the revocation.*refuse them: 4`, last.Log())
	require.NotContains(t, shop.Log()+bank.Log(), "x509")
	require.Equal(t, http.StatusInternalServerError, callWithOldKey())

	shop.Stop()
	shop = start("shop") // It reads the histories from the store.
	require.NoError(t, shop.client.RaiseEvent(shop.ctx(), waiting, "go"))
	require.Equal(t, `COMPLETED "done"`, shop.result(waiting))
	for _, id := range append(finished, shop.run("call-activity", api.WithInput("bank charge"))) {
		require.Equal(t, `COMPLETED "charged"`, shop.result(id))
	}
	t.Logf("%d workflows ran during the revocation", len(finished))
}

func TestRevocationAtAnOwnSentry(t *testing.T) {
	tier.Second(t, "waits several times until sentry has read its files")
	t.Parallel()
	dir, home := t.TempDir(), t.TempDir()
	remote := rig.StartSidecar(t, "remote", startAuthority(t, "--issuer-credentials", dir, "--jwt-enabled", "--jwt-key-id=fixed"))
	read := func(name string) []byte {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // Sentry may not have written it yet.
		return text
	}
	awaitJWKS := func(count int) (set struct{ Keys []struct{ N string } }) {
		remote.Await("the number of public keys is right", func() bool { return json.Unmarshal(read("jwks.json"), &set) == nil && len(set.Keys) == count })
		return set
	}
	oldKey, oldJWKS := read("issuer.key"), awaitJWKS(1)
	flags := []string{"--issuer-credentials", dir, "--peer", remote.Address}

	// This process never shows a new certificate.
	late := fmt.Sprint("127.0.0.1:", rig.ServeApp(t, http.NotFoundHandler()))
	stuck := startRevocation(t, home, slices.Concat(flags, []string{"--peer", late, "--timeout=5"})...)
	require.Equal(t, 1, stuck.Wait())
	require.Contains(t, stuck.Log(), "the revocation is unfinished")
	require.Contains(t, awaitJWKS(2).Keys, oldJWKS.Keys[0])

	// A kill before the last write leaves the new certificates beside the old key.
	newKey := read("issuer.key")
	replaceFile(t, filepath.Join(dir, "issuer.key"), string(oldKey))
	repeated := startRevocation(t, home, flags...)
	require.Zero(t, repeated.Wait(), repeated.Log())
	require.Contains(t, repeated.Log(), "refuse them: 1")
	require.Equal(t, newKey, read("issuer.key"))
	require.NotEqual(t, oldJWKS, awaitJWKS(1))
	require.Empty(t, read("revocation-v1.json"))
}
