package library_test

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/secret/library"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Vault is real. The Kubernetes API, which it asks about each login, is a mock.
//
// Settings of secretstores.hashicorp.vault: vaultAuthMethod, vaultKubernetesRole, vaultKubernetesMountPath, vaultServiceAccountTokenPath.
func TestVaultLoginWithAServiceAccount(t *testing.T) {
	address, root := servers.Vault(t)
	var logins atomic.Int32
	var accepted atomic.Value
	kubernetes := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review struct{ Spec struct{ Token string } }
		json.NewDecoder(r.Body).Decode(&review)
		logins.Add(1)
		fmt.Fprintf(w, `{"status":{"authenticated":%t,"user":{"username":"system:serviceaccount:shop:cart","uid":"1"}}}`, review.Spec.Token == accepted.Load())
	}))
	t.Cleanup(kubernetes.Close)
	admin := func(path, body string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address+"/v1/"+path, strings.NewReader(body))
		require.NoError(t, err)
		req.Header.Set("X-Vault-Token", root)
		res, err := kubernetes.Client().Do(req)
		require.NoError(t, err)
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		require.Less(t, res.StatusCode, 300, "%s: %s", path, text)
	}
	admin("secret/data/dapr/db", `{"data":{"password":"p"}}`)
	admin("sys/policies/acl/cart", `{"policy":"path \"secret/data/dapr/db\" { capabilities = [\"read\"] }"}`)
	admin("sys/auth/east", `{"type":"kubernetes"}`)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: kubernetes.Certificate().Raw})
	admin("auth/east/config", fmt.Sprintf(`{"kubernetes_host":%q,"kubernetes_ca_cert":%q,"disable_local_ca_jwt":true}`, kubernetes.URL, authority))
	for role, ttl := range map[string]string{"cart": "1h", "brief": "2s"} {
		admin("auth/east/role/"+role, `{"bound_service_account_names":"cart","bound_service_account_namespaces":"shop","policies":"cart","ttl":"`+ttl+`"}`)
	}
	file := filepath.Join(t.TempDir(), "token")
	rotate := func(signature string) {
		encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
		jwt := encode(`{"alg":"RS256"}`) + "." + encode(`{"kubernetes.io":{"namespace":"shop","serviceaccount":{"name":"cart","uid":"1"}}}`) + "." + encode(signature)
		accepted.Store(jwt)
		require.NoError(t, os.WriteFile(file, []byte(jwt+"\n"), 0o600))
	}
	open := func(own map[string]string) (secretstores.SecretStore, error) {
		settings := map[string]string{
			"vaultAddr": address, "vaultAuthMethod": "kubernetes", "vaultKubernetesRole": "cart", "vaultKubernetesMountPath": "east", "vaultServiceAccountTokenPath": file,
		}
		maps.Copy(settings, own)
		s := library.NewVault(telemetry.ForDriver(telemetry.Discard()))
		return s, s.Init(t.Context(), secretstores.Metadata{Base: metadata.Base{Properties: settings}})
	}
	read := func(s secretstores.SecretStore) {
		got, err := s.GetSecret(t.Context(), secretstores.GetSecretRequest{Name: "db"})
		require.NoError(t, err)
		require.Equal(t, map[string]string{"password": "p"}, got.Data)
	}

	rotate("first")
	s, err := open(nil)
	require.NoError(t, err)
	read(s)
	read(s)
	require.EqualValues(t, 1, logins.Load())

	rotate("second")
	admin("sys/leases/revoke-prefix/auth/east", "{}")
	read(s)
	require.EqualValues(t, 2, logins.Load())
	for range 5 {
		_, err = s.GetSecret(t.Context(), secretstores.GetSecretRequest{Name: "other"})
		require.ErrorContains(t, err, "403")
	}
	require.LessOrEqual(t, logins.Load(), int32(3), "a forbidden secret does not cause a login for each read")

	s, err = open(map[string]string{"vaultKubernetesRole": "brief"})
	require.NoError(t, err)
	before := logins.Load()
	eventually.True(t, func() bool {
		read(s)
		return logins.Load() >= before+2 // only the first could be due to a refusal
	}, "the driver logs in before each token expires")

	for want, settings := range map[string]map[string]string{
		"use token or kubernetes":          {"vaultAuthMethod": "approle"},
		"needs vaultKubernetesRole":        {"vaultKubernetesRole": ""},
		"invalid role name":                {"vaultKubernetesRole": "other"},
		"vaultKubernetesMountPath":         {"vaultKubernetesMountPath": ""},
		"remove vaultToken":                {"vaultToken": root},
		"set vaultServiceAccountTokenPath": {"vaultServiceAccountTokenPath": file + "-missing"},
	} {
		_, err := open(settings)
		require.ErrorContains(t, err, want)
	}
}
