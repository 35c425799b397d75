package workflows

import (
	"net/http"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// reencrypt runs the command, and returns its output.
func reencrypt(m *rig.Machine, wantExit int, flags ...string) string {
	m.T.Helper()
	p := rig.Spawn(m.T, m.Home, "dapr", append([]string{"state", "reencrypt"}, flags...), nil)
	require.Equal(m.T, wantExit, p.Wait(), p.Log())
	return p.Log()
}

func TestAnInstanceOutlastsItsKey(t *testing.T) {
	tier.Second(t, "restarts a sidecar three times")
	t.Parallel()
	m := rig.NewMachine(t)
	a := startEncrypting(m, true, firstKey, "")
	id := a.run("order")
	a.fillCart()
	other := m.Start("shop", rig.Given{Resources: sqliteStore(m)})
	assert.Contains(t, reencrypt(m, 1), strconv.Itoa(other.Cmd.Process.Pid)+" (no key")
	other.Stop()
	a.Stop()

	a = startEncrypting(m, true, secondKey, "")
	assert.Contains(t, reencrypt(m, 1), "add the key to oldEncryptionKeys")
	a.Stop()

	a = startEncrypting(m, true, secondKey, firstKey)
	assert.Contains(t, reencrypt(m, 0), "needs only the primary key")
	assert.Contains(t, reencrypt(m, 0, "--output", "json"), `"rewritten": 0`)
	a.Stop()

	// The first event leaves the instance in memory, with the ETag that the removal of its mark outdates.
	a = startEncrypting(m, false, secondKey, "")
	require.NoError(t, a.client.RaiseEvent(a.ctx(), id, "other"))
	reencrypt(m, 0)
	require.NoError(t, a.client.RaiseEvent(a.ctx(), id, "go"))
	assert.Equal(t, `COMPLETED "secret-workflow-result"`, a.result(id))
	assert.Contains(t, a.Call(http.MethodGet, "/v1.0-alpha1/encryption-keys?count=true", "").Body, `"remaining":{"rows":0}`)
	a.Call(http.MethodPost, "/v1.0/actors/Cart/1/method/m", "")
	a.Call(http.MethodGet, cartState+"/items", "").Is(t, http.StatusOK, `"secret-actor-state"`)
}
