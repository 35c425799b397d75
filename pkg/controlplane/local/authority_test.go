package local

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/security"
	ca "github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

func TestNewSidecarsGetTheRootsOfARenewedAuthority(t *testing.T) {
	dir := t.TempDir()
	s, ended := startService(t, dir)
	t.Cleanup(func() { <-ended })
	files := filepath.Join(dir, "authority")
	require.NoError(t, os.Mkdir(files, 0o700))
	for _, when := range []string{"before the authority starts", "while it runs"} {
		expired, err := ca.New(ca.Options{ID: security.ID{TrustDomain: "localhost", Namespace: "default", AppID: "any"}, Now: time.Now().AddDate(-2, 0, 0)})
		require.NoError(t, err)
		release, err := filelock.Acquire(filepath.Join(files, ".lock"))
		require.NoError(t, err)
		for name, data := range map[string][]byte{ca.AnchorsKey: expired.Anchors, ca.IssuerKey: expired.Issuer, ca.SecretKey: expired.Key} {
			require.NoError(t, os.WriteFile(filepath.Join(files, name), data, 0o600))
		}
		require.NoError(t, release())

		var a localservice.Authority
		require.NoError(t, s.Call(t.Context(), http.MethodPut, "/authority", &a), when)
		require.Contains(t, a.Anchors, string(expired.Anchors), when)
		require.Equal(t, 2, strings.Count(a.Anchors, "BEGIN CERTIFICATE"), when)
	}
}
