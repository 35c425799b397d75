//go:build !windows

package runner

import (
	"net"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/freeport"
	"github.com/hyperdapr/dapr/test/servers"
)

const running = "You're up and running!"

// Node.js may listen only on ::1 when an app says "localhost".
func TestAnAppIsRunningWhenItListens(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		t.Run(host, func(t *testing.T) {
			port := servers.FreePortNumber(t)
			address := net.JoinHostPort(host, strconv.Itoa(port))
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Skip(err)
			}
			require.NoError(t, l.Close())
			o := testOptions(t.TempDir(), "app", "say", "starting", "listen", address, "wait")
			o.AppPort = port
			screen, signals, done := begin(o)
			eventually(t, screen, running)
			before, _, _ := strings.Cut(screen.String(), running)
			require.Contains(t, before, "== APP == listening\n")
			signals <- syscall.SIGINT
			<-done
		})
	}
}

func TestAnAppThatListensOnAnotherPort(t *testing.T) {
	port, other := servers.FreePortNumber(t), servers.FreePortNumber(t)
	o := testOptions(t.TempDir(), "app", "listen", "127.0.0.1:"+strconv.Itoa(other), "wait")
	o.AppPort = port
	screen, signals, done := begin(o)
	eventually(t, screen, "warning: The app does not listen on port "+strconv.Itoa(port)+" yet")
	if runtime.GOOS == "linux" { // elsewhere the ports of a process are not known
		require.Contains(t, screen.String(), "; it listens on "+strconv.Itoa(other)+". If that is right, use --app-port "+strconv.Itoa(other))
	}
	require.NotContains(t, screen.String(), running)
	signals <- syscall.SIGINT
	<-done
}

func TestThePortOfAnotherProgram(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	o := testOptions(t.TempDir(), "app", "say", "up", "wait")
	o.AppPort = port
	screen, signals, done := begin(o)
	eventually(t, screen, " already listens on port "+strconv.Itoa(port)+", the port of the app: stop it, or choose another port with --app-port")
	eventually(t, screen, "== APP == up")
	p := appPort{addresses: []string{l.Addr().String()}, port: port, taken: true}
	_, p.holder, _ = freeport.Owner(port)
	for range 3 {
		require.False(t, p.listens(), "the port of another program is not the app's")
	}
	require.NotContains(t, screen.String(), running)
	signals <- syscall.SIGINT
	<-done
}
