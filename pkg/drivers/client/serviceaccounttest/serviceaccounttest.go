// Package serviceaccounttest starts an API server for tests of package serviceaccount and of
// the drivers that use it.
package serviceaccounttest

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccount"
)

// Token is the token that the requests must have.
const Token = "t0ken"

// New returns a service account in the namespace "shop". The handler is its API server.
func New(t *testing.T, h http.HandlerFunc) serviceaccount.Account {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+Token {
			http.Error(w, "", http.StatusUnauthorized)
			return
		}
		h(w, r)
	}))
	t.Cleanup(server.Close)
	dir := t.TempDir()
	for name, content := range map[string]string{
		"ca.crt":    string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})),
		"namespace": "shop\n",
		"token":     Token + "\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	host, port, err := net.SplitHostPort(server.Listener.Addr().String())
	require.NoError(t, err)
	return serviceaccount.Account{Folder: dir, LookupEnv: func(name string) (string, bool) {
		return map[string]string{"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port}[name], true
	}}
}
