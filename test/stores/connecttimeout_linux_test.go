package stores

import (
	"context"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/tier"
)

// unansweredAddress returns an address whose kernel ignores attempts to connect, because its backlog is full.
func unansweredAddress(t *testing.T) string {
	t.Helper()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	t.Cleanup(func() { syscall.Close(socket) })
	require.NoError(t, syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	require.NoError(t, syscall.Listen(socket, 0))
	bound, err := syscall.Getsockname(socket)
	require.NoError(t, err)
	address := fmt.Sprint("127.0.0.1:", bound.(*syscall.SockaddrInet4).Port)
	first, err := net.Dial("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { first.Close() })
	return address
}

// With a long timeout in the connection string, only the caller ends the attempt.
func TestConnectTimeoutOfTheConnectionString(t *testing.T) {
	tier.Second(t, "waits for longer than the default timeouts")
	t.Parallel()
	address := unansweredAddress(t)
	store := func(typ, connection string) component.Spec {
		return spec(typ, "v1", map[string]string{"connectionString": connection, "timeoutInSeconds": "600"})
	}
	g := together{t: t}
	defer g.all.Wait()
	for name, s := range map[string]component.Spec{
		"PostgreSQL":                 store("state.postgresql", "postgres://ann@"+address+"/shop?sslmode=disable&connect_timeout=600"),
		"PostgreSQL without a limit": store("state.postgresql", "postgres://ann@"+address+","+unansweredAddress(t)+"/shop?sslmode=disable&connect_timeout=0"),
		"MySQL":                      store("state.mysql", "ann@tcp("+address+")/shop?timeout=10m"),
	} {
		g.run(name, func(t *testing.T) {
			t.Helper()
			driver, err := state.Drivers.New(s, telemetry.Discard())
			require.NoError(t, err)
			defer driver.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second) // the defaults are at most 10 s
			defer cancel()
			err = driver.Init(ctx, contrib.Metadata{Base: metadata.Base{Properties: s.Metadata}})
			require.Error(t, err)
			deadline, _ := ctx.Deadline()
			require.False(t, time.Now().Before(deadline), "the driver has given up: %v", err)
		})
	}
}
