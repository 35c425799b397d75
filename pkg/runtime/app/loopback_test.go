package app

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

func TestAConnectionToLoopbackHangs(t *testing.T) {
	for name, tt := range map[string]struct {
		mirrored, listens, onIPv6 bool
		want                      error
	}{
		"the app listens on IPv6":         {mirrored: true, listens: true, onIPv6: true},
		"the app has crashed":             {mirrored: true, want: socket.ErrRefused},
		"the app stands at a breakpoint":  {mirrored: true, listens: true, want: context.DeadlineExceeded},
		"the system refuses closed ports": {onIPv6: true, want: context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := loopbackDialer{port: 80, closedPortsHang: func() bool { return tt.mirrored }, hasListener: func(int) bool { return tt.listens }}
			d.connect = func(ctx context.Context, _, address string) (net.Conn, error) {
				switch {
				case address != "[::1]:80":
					<-ctx.Done()
					return nil, ctx.Err()
				case tt.onIPv6:
					return new(net.TCPConn), nil
				}
				return nil, socket.ErrRefused
			}
			began := time.Now()
			for range 2 {
				ctx, cancel := context.WithTimeout(t.Context(), dialTimeout)
				_, err := d.dial(ctx, "tcp", "")
				cancel()
				require.ErrorIs(t, err, tt.want, name)
			}
			if tt.want == nil {
				require.Equal(t, hangTime, time.Since(began), "only the first connection waits")
			}
		})
	}
}
