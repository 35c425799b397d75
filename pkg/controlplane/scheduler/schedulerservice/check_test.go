//go:build !windows

package schedulerservice

import (
	"io"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// proxy closes its first connection, as a proxy does that has no route yet, and passes the others to the server.
func proxy(listener net.Listener, server string) {
	for first := true; ; first = false {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer client.Close()
			if first {
				return
			}
			conn, err := net.Dial("tcp", server)
			if err != nil {
				return
			}
			defer conn.Close()
			go func() { _, _ = io.Copy(conn, client) }()
			_, _ = io.Copy(client, conn)
		}()
	}
}

func TestTheCheckWaitsForItsProxy(t *testing.T) {
	t.Parallel()
	database, err := url.Parse(servers.Postgres(t))
	require.NoError(t, err)
	port := servers.FreePort(t)
	dir := t.TempDir()
	for _, tt := range []struct{ network, address, settings string }{
		{"tcp", "127.0.0.1:" + port, "host=127.0.0.1 port=" + port},
		{"unix", filepath.Join(dir, ".s.PGSQL.1"), "host=" + dir + " port=1"},
	} {
		env := func(name string) (string, bool) {
			if name != connectionVariable {
				return "", false
			}
			return "user=postgres sslmode=disable " + tt.settings, true
		}
		var out strings.Builder
		checked := make(chan error, 1)
		go func() { checked <- checkPostgreSQL(t.Context(), nil, env, &out) }()
		time.Sleep(500 * time.Millisecond)
		listener, err := net.Listen(tt.network, tt.address)
		require.NoError(t, err)
		go proxy(listener, database.Host)
		require.NoError(t, <-checked, tt.network)
		require.NoError(t, listener.Close())
		require.Contains(t, out.String(), "can use the database")
	}
}
