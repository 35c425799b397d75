package sidecars

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
)

func TestAReplicaWhoseAppIsReadyIsPreferred(t *testing.T) {
	var addresses []string
	for _, ready := range []bool{false, false, true} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1.0/healthz" && !ready {
				w.WriteHeader(http.StatusInternalServerError)
			}
			io.WriteString(w, `{"id":"shop"}`)
		}))
		t.Cleanup(server.Close)
		addresses = append(addresses, server.Listener.Addr().String())
	}
	list, err := addressed.New(addresses, "")
	require.NoError(t, err)
	found, err := Finder{Addresses: list}.Find(t.Context(), "default", "shop")
	require.NoError(t, err)
	require.Equal(t, addresses[2], preferReadyApp(t.Context(), found)[0].Name)
	require.Len(t, preferReadyApp(t.Context(), found[:2]), 2)
}
