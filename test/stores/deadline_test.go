package stores

import (
	"context"
	"io"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// freezer passes connections on to a server until it is frozen: then it takes
// every byte and responds to nothing.
type freezer struct {
	address string
	frozen  atomic.Bool
}

func newFreezer(t *testing.T, server string) *freezer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	f := &freezer{address: l.Addr().String()}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go f.pass(client, server)
		}
	}()
	return f
}

func (f *freezer) pass(client net.Conn, server string) {
	defer client.Close()
	conn, err := net.Dial("tcp", server)
	if err != nil {
		return
	}
	defer conn.Close()
	go func() { _, _ = io.Copy(conn, client) }()
	buf := make([]byte, 4096)
	for {
		n, err := conn.Read(buf)
		if err != nil {
			return
		}
		if f.frozen.Load() {
			_, _ = io.Copy(io.Discard, conn)
			return
		}
		if _, err := client.Write(buf[:n]); err != nil {
			return
		}
	}
}

// The types for which components says ObeyContext must do so.
func TestStoresReturnWhenTheirContextEnds(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		typ, version, metadata string
		server                 func(testing.TB) string
	}{
		{"state.redis", "v1", "redisHost", servers.Redis},
		{"state.etcd", "v2", "endpoints", servers.Etcd},
		{"state.jetstream", "v1", "natsURL", jetStreamURL},
		{"state.mysql", "v1", "connectionString", servers.MySQL},
		{"state.postgresql", "v1", "connectionString", servers.Postgres},
		{"state.postgresql", "v2", "connectionString", servers.Postgres},
	} {
		t.Run(tt.typ+"/"+tt.version, func(t *testing.T) {
			t.Parallel()
			value := tt.server(t)
			address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(value)
			// The drivers' own limits are 5 s or more. A stall can delay one attempt as much, but not all of them.
			eventually.True(t, func() bool {
				f := newFreezer(t, address)
				s := spec(tt.typ, tt.version, map[string]string{tt.metadata: strings.Replace(value, address, f.address, 1)})
				if tt.typ == "state.jetstream" {
					s = with(s, "bucket", "state")
				}
				require.True(t, state.Drivers.ObeysContext(s))
				b := open(t, s)
				_, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: "k"})
				require.NoError(t, err)

				f.frozen.Store(true)
				ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
				defer cancel()
				start := time.Now()
				_, err = b.Get(ctx, "statestore", state.GetRequest{Key: "k"})
				require.Error(t, err)
				return time.Since(start) < 4*time.Second
			}, "the call ends with its context")
		})
	}
}
