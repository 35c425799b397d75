package sidecar

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// rotating has a binding and an endpoint that send a secret in the header X-Key, and a store with a secret key.
const rotating = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: vault}
spec:
  type: secretstores.local.file
  metadata: [{name: secretsFile, value: %[1]q}, {name: multiValued, value: true}]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: web}
spec:
  type: bindings.http
  metadata:
  - {name: url, value: %[2]q}
  - {name: securityTokenHeader, value: X-Key}
  - {name: securityToken, secretKeyRef: {name: keys, key: web}}
auth: {secretStore: vault}
---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: api}
spec:
  baseUrl: %[2]q
  headers: [{name: X-Key, secretKeyRef: {name: keys, key: web}}]
auth: {secretStore: vault}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store}
spec:
  type: state.in-memory
  metadata: [{name: primaryEncryptionKey, secretKeyRef: {name: keys, key: store}}]
auth: {secretStore: vault}
`

func TestResourcesFollowTheirSecrets(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get("X-Key")) }))
	defer server.Close()
	path := filepath.Join(t.TempDir(), "secrets.json")
	write := func(text string) { require.NoError(t, os.WriteFile(path, []byte(text), 0o600)) }
	keys := func(web, store string) string { return fmt.Sprintf(`{"keys": {"web": %q, "store": %q}}`, web, store) }
	storeKey := strings.Repeat("ab", 16)
	write(keys("first", storeKey))
	r := startSidecar(t, t.TempDir(), map[string]string{"all.yaml": fmt.Sprintf(rotating, path, server.URL)},
		"--app-id", "a", "--secret-refresh-interval", "20ms", "--strict-components")
	r.waitReady("/v1.0/healthz")
	code, body := r.call("POST", "/v1.0/state/store", `[{"key":"k","value":1}]`)
	require.Equal(t, http.StatusNoContent, code, body)

	// Every request must succeed, also while a resource is replaced.
	waitFor := func(key string) {
		eventually.True(t, func() bool {
			code, ofBinding := r.call("POST", "/v1.0/bindings/web", `{"operation":"get"}`)
			require.Equal(t, http.StatusOK, code, ofBinding)
			code, ofEndpoint := r.call("GET", "/v1.0/invoke/api/method/x", "")
			require.Equal(t, http.StatusOK, code, ofEndpoint)
			return ofBinding == key && ofEndpoint == key
		}, "both send %s", key)
		_, value := r.call("GET", "/v1.0/state/store/k", "")
		require.Equal(t, "1", value, "the store has lost its data, so it was opened again")
	}
	waitFor("first")
	write(keys("second", storeKey))
	waitFor("second")

	write("{}")
	r.waitLog("Component web (bindings.http/v1) keeps its secrets until they can be read again")
	waitFor("second")

	write(keys("third", "no key"))
	r.waitLog("the new version of component store (state.in-memory/v1) cannot be opened, so the old version stays in use")
	waitFor("third")
	require.Equal(t, 2, strings.Count(r.log.String(), "Component api (HTTPEndpoint) opens again"), "once for each new value")
	require.NoError(t, r.stop())
}

func TestSecretRefreshInterval(t *testing.T) {
	for _, tt := range []struct {
		args     []string
		variable string
		want     time.Duration
	}{
		{nil, "", 0},
		{nil, "1h", time.Hour},
		{nil, "0", -1},
		{[]string{"--secret-refresh-interval", "30s"}, "1h", 30 * time.Second},
	} {
		o, err := ParseOptions(append(tt.args, "--app-id", "a"), env("DAPR_SECRET_REFRESH_INTERVAL", tt.variable))
		require.NoError(t, err)
		require.Equal(t, tt.want, o.SecretRefresh)
	}
	_, err := ParseOptions([]string{"--app-id", "a"}, env("DAPR_SECRET_REFRESH_INTERVAL", "60"))
	require.ErrorContains(t, err, `DAPR_SECRET_REFRESH_INTERVAL: "60" is not a duration`)
}
