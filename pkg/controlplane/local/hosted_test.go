package local

import (
	"log/slog"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

func TestAConnectionToPlacementKeepsTheServiceRunning(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	key, _ := newKey(t)
	b, err := startBroker(t.Context(), t.TempDir(), 0, key, log, brokerOptions{})
	require.NoError(t, err)
	defer b.close()
	l := &local{broker: b, dir: t.TempDir()}
	h := &hosted{open: func(s *grpc.Server) (func(), error) { return openPlacement(s, 0, log), nil }}
	server := httptest.NewServer(l.connect(h))
	defer server.Close()
	defer h.close()

	conn, err := localservice.Service{API: server.Listener.Addr().String()}.Connect(t.Context(), localservice.Placement)
	require.NoError(t, err)
	require.False(t, l.unused(time.Hour), "its last other use is long ago")
	require.NoError(t, conn.Close())
	require.Eventually(t, func() bool { return l.unused(0) }, patience, 5*time.Millisecond)
}
