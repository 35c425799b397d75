package sidecarapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheVersionIsThatOfTheProgram(t *testing.T) {
	for body, want := range map[string]string{
		`{"runtimeVersion":"1.19.0","extended":{"implementationVersion":"0.4.0","implementationversion":"of the app"}}`: "0.4.0",
		`{"runtimeVersion":"0.1.0"}`: "0.1.0",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) }))
		t.Cleanup(server.Close)
		m, err := At(server.Listener.Addr().String()).Metadata(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, m.Version)
	}
}
