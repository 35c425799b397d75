package security

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	sentryv1 "github.com/dapr/dapr/pkg/proto/sentry/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// slowCA takes a fixed time for each request, as sentry does with a slow API server.
type slowCA struct {
	sentryv1.UnimplementedCAServer
	latency time.Duration
}

func (c slowCA) SignCertificate(ctx context.Context, _ *sentryv1.SignCertificateRequest) (*sentryv1.SignCertificateResponse, error) {
	backoff.Sleep(ctx, c.latency)
	return &sentryv1.SignCertificateResponse{}, ctx.Err()
}

func TestTimeoutGrowsOnlyForASlowAuthority(t *testing.T) {
	for name, c := range map[string]struct {
		latency      time.Duration
		down, signed bool
		within       time.Duration
	}{
		"slow": {latency: 20 * time.Second, signed: true, within: 45 * time.Second},
		"hung": {latency: time.Hour, within: 50 * time.Second},
		"down": {down: true, within: 21 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, server := bufconn.Listen(1<<16), grpc.NewServer()
			sentryv1.RegisterCAServer(server, slowCA{latency: c.latency})
			go func() { _ = server.Serve(l) }()
			defer server.Stop()
			if c.down {
				require.NoError(t, l.Close())
			}
			conn, err := grpc.NewClient("passthrough:///sentry", grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
			require.NoError(t, err)
			defer conn.Close()

			start, p := time.Now(), &Provider{o: Options{Log: slog.New(slog.DiscardHandler)}}
			_, err = p.sign(t.Context(), sentryv1.NewCAClient(conn), &sentryv1.SignCertificateRequest{})
			require.Equal(t, c.signed, err == nil, "%s: %v", name, err)
			require.Less(t, time.Since(start), c.within, name)
		})
	}
}

func TestExpiredRootsAreNamed(t *testing.T) {
	expired := &x509.Certificate{NotAfter: time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC)}
	p := &Provider{o: Options{Anchors: &Anchors{current: []*x509.Certificate{expired}}, Log: slog.New(slog.DiscardHandler)}}
	_, err := p.request(t.Context())
	require.ErrorContains(t, err, "the root certificates of this process expired at 2020-01-02T00:00:00Z")

	renewed := &Anchors{current: []*x509.Certificate{{NotAfter: time.Now().Add(time.Hour)}, expired}}
	require.NoError(t, renewed.checkExpiry())
}
