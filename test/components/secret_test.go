package components

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// secrets is an open secret store. The app must not read its secret "denied".
type secrets struct {
	*secret.Block
	url string
}

func openSecrets(t *testing.T, typ string, s settings) secrets {
	t.Helper()
	b := secret.New(secret.Options{Rules: patient(t), Log: newLog(t), Metrics: telemetry.NewMetrics("app")})
	configuration := resource.NewConfiguration()
	configuration.Spec.Secrets.Scopes = []resource.SecretsScope{{StoreName: name, DefaultAccess: "allow", DeniedSecrets: []string{"denied"}}}
	require.NoError(t, b.Apply(t.Context(), &resource.Settings{Configuration: configuration}))
	open(t, b.Components(), typ, s)
	return secrets{b, serveAPI(t, b.Routes()) + "/v1.0/secrets/" + name + "/"}
}

// gives checks the response to the path, which is a name with a query, or "bulk".
func (s secrets) gives(t *testing.T, path, want string) {
	t.Helper()
	assert.JSONEq(t, want, must(t, http.MethodGet, s.url+path, ""), path)
}

func (s secrets) refuses(t *testing.T, want int, names ...string) {
	t.Helper()
	for _, name := range names {
		status, response := send(t, http.MethodGet, s.url+url.PathEscape(name), "")
		assert.Equal(t, want, status, "%s: %s", name, response)
	}
}

// resolves checks what a component gets that refers to the secret.
func (s secrets) resolves(t *testing.T, secret string, want settings) {
	t.Helper()
	values, err := s.Resolve(t.Context(), name, secret)
	require.NoError(t, err)
	assert.Equal(t, want, values)
}

func TestVault(t *testing.T) {
	t.Parallel()
	address, token := servers.Vault(t)
	for _, s := range [][2]string{{"db", "old"}, {"db", "new"}, {"shop/a%20key", "k"}, {"denied", "x"}} {
		must(t, http.MethodPost, address+"/v1/secret/data/dapr/"+s[0], `{"data": {"password": "`+s[1]+`"}}`, "X-Vault-Token: "+token)
	}
	s := openSecrets(t, "secretstores.hashicorp.vault", settings{"vaultAddr": address, "vaultToken": token})
	s.gives(t, "db", `{"password": "new"}`)
	s.gives(t, "db?metadata.version_id=1", `{"password": "old"}`)
	s.gives(t, "shop%2Fa%20key", `{"password": "k"}`)
	s.gives(t, "bulk", `{"db": {"password": "new"}, "shop/a key": {"password": "k"}}`)
	s.resolves(t, "denied", settings{"password": "x"})
	s.refuses(t, http.StatusInternalServerError, "missing")
	s.refuses(t, http.StatusForbidden, "denied", "/denied", "./denied", "%64enied", "db/../denied")
	s.refuses(t, http.StatusBadRequest, "denied#", "denied?version=0&", "100%", "../dapr/denied", "%2E%2E/dapr/denied")
	status, response := send(t, http.MethodGet, s.url+"db?metadata.version_id=1%26list=true", "")
	assert.Equal(t, http.StatusBadRequest, status)
	assert.Contains(t, response, "version_id must be a number")
}
