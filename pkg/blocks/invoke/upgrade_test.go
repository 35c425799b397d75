package invoke

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

func TestLimitOfUpgradedConnections(t *testing.T) {
	b := New(Options{AppID: "a"})
	upgrade := func() *apierror.Error {
		r := httptest.NewRequest(http.MethodGet, "/live", nil)
		r.Header = http.Header{"Dapr-App-Id": {"a"}, "Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
		return apierror.From(b.Fallback(httptest.NewRecorder(), r))
	}
	for range maxTunnels - 1 {
		_, _, err := b.AdmitUpgrade(t.Context())
		require.NoError(t, err)
	}
	require.Contains(t, upgrade().Message, "the app takes no calls")
	_, leave, err := b.AdmitUpgrade(t.Context())
	require.NoError(t, err, "a failed handshake keeps its place")

	refusal := upgrade()
	require.Equal(t, http.StatusServiceUnavailable, refusal.HTTP)
	require.Contains(t, refusal.Message, "limit of 10000 upgraded connections")

	leave()
	open, _, err := b.AdmitUpgrade(t.Context())
	require.NoError(t, err)
	require.NoError(t, b.Close(t.Context()))
	require.Error(t, open.Err())
	require.Contains(t, upgrade().Message, "is shutting down")
}
