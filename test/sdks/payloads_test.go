package sdks

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestCheckReadsPayloads(t *testing.T) {
	tier.Second(t, "starts a sidecar for each of its checks")
	t.Parallel()
	// The check's own resources do not have this store, as with an app in a cluster.
	const store = "{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: payloads}, spec: {type: binarystore.in-memory, version: v1}}"
	const files = "/v1.0-alpha1/binarystore/payloads/"
	s := newShop(t, rig.Given{Resources: store})
	call := func(method, path, body string) {
		response := s.Call(method, path, body)
		require.Less(t, response.Status, http.StatusMultipleChoices, response.Body)
	}
	for name, content := range map[string]string{"a/1": "reserve", "a/2": "charge", "kept": "old"} {
		call(http.MethodPut, files+name, content)
	}
	orders := filepath.Join(s.bin, "orders")
	s.worker = s.spawn(t, []string{orders, "reserve", "charge"}, "RAN="+s.ran)
	s.start("load", "http", files+"a/1", "http", "timerCreated")
	s.start("load", "grpc", "a/2", "grpc", "timerCreated")

	s.check(0, "--strict", "--save", "with", "--", "env", "WRITE=1", orders)
	assert.Equal(t, "old", s.Call(http.MethodGet, files+"kept", "").Body)
	assert.Equal(t, http.StatusNotFound, s.Call(http.MethodGet, files+"added", "").Status)

	s.check(0, "--save", "without")
	report, _ := s.check(1, "--from", "without", "--", orders)
	assert.Contains(t, report, "2 of 2 cannot be checked: load reads a file of the binary store payloads, which is not saved with the histories")

	small := t.TempDir()
	smallStore := strings.Replace(store, "version: v1", `version: v1, metadata: [{name: maxSize, value: "1"}]`, 1)
	require.NoError(t, os.WriteFile(filepath.Join(small, "store.yaml"), []byte(smallStore), 0o600))
	report, _ = s.check(1, "--resources-path", small, "--", orders)
	assert.Contains(t, report, "2 of 2 cannot be checked: load reads a file of the binary store payloads, which the check cannot get")
	assert.Contains(t, report, "raise maxSize")

	// The app would fail too, so this instance does break, whatever the replays beside it lack.
	call(http.MethodDelete, files+"a/1", "")
	call(http.MethodPost, "/v1.0/state/store", `[{"key": "step", "value": "reserve"}]`)
	s.start("load", "state", "/v1.0/state/store/step", "state", "timerCreated")
	report, _ = s.check(1, "--", orders)
	assert.Regexp(t, `1 of 3 would break: .*status 404\n  Instances: http\n`, report)
	assert.Contains(t, report, "1 of 3 cannot be checked: the code reads the state store store during a replay of load, and a check has none of its data\n  Instances: state\n")

	s.check(0, "--from", "with", "--", orders)
	report, _ = s.check(1, "--from", "with", "--", "env", "SUFFIX=2", orders)
	assert.Contains(t, report, "1 of 2 would break: step 1 of load was charge, and is now charge2")
}

func TestCheckNamesTheSecretStoreThatAReplayLacks(t *testing.T) {
	tier.Second(t, "starts a sidecar for each of its checks")
	t.Parallel()
	s := newShop(t, rig.Given{})
	orders := filepath.Join(s.bin, "orders")
	s.worker = s.spawn(t, []string{orders, `{"password":"sesame"}`}, "RAN="+s.ran)
	s.start("load", "secret", "/v1.0/secrets/secrets/password", "secret", "timerCreated")
	components := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(components, "all.yaml"), []byte(s.world.components), 0o600))

	report, _ := s.check(1, "--resources-path", components, "--", orders)
	assert.Contains(t, report, "1 of 1 cannot be checked: the code reads the secret store secrets during a replay of load")
	assert.Contains(t, report, "Fix: Add --real secrets.")
	s.check(0, "--resources-path", components, "--real", "secrets", "--", orders)
}
