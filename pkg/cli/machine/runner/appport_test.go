//go:build !windows

package runner

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/test/helpers/servers"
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
			gate := filepath.Join(t.TempDir(), "gate")
			o := testOptions(t.TempDir(), "app", "say", "starting", "await", gate, "listen", address, "wait")
			o.AppPort = port
			screen, signals, done := begin(o)
			waitShown(t, screen, "== APP == starting")
			require.Never(t, func() bool { return strings.Contains(screen.String(), running) }, 3*portInterval, 5*time.Millisecond)
			require.NoError(t, os.WriteFile(gate, nil, 0o600))
			waitShown(t, screen, running)
			signals <- syscall.SIGINT
			<-done
		})
	}
}

func TestAnAppThatListensOnAnotherPort(t *testing.T) {
	t.Parallel()
	port, other := servers.FreePortNumber(t), servers.FreePortNumber(t)
	o := testOptions(t.TempDir(), "app", "listen", "127.0.0.1:"+strconv.Itoa(other), "wait")
	o.AppPort = port
	screen, signals, done := begin(o)
	if runtime.GOOS == "linux" {
		waitShown(t, screen, fmt.Sprintf("warning: The app does not listen on port %d yet; it listens on %d. If that is right, use --app-port %[2]d", port, other))
	} else { // the ports of a process are not known
		waitShown(t, screen, "Waiting for the app to listen on port "+strconv.Itoa(port))
	}
	require.NotContains(t, screen.String(), running)
	signals <- syscall.SIGINT
	<-done
}

func TestASlowAppOfAGroupCausesNoWarning(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	warning := func(former int) string {
		p := appPort{port: 1, option: new(RunOptions).option, isolation: Isolation{Session: new(process.Session), FormerPort: former, PortAdvice: "Read APP_PORT"}}
		return p.warning(func() []int { return []int{os.Getpid()} }, false)
	}
	require.Empty(t, warning(2), "the port may be that of a debugger")
	if runtime.GOOS == "linux" { // elsewhere the ports of a process are not known
		require.Contains(t, warning(l.Addr().(*net.TCPAddr).Port), ". Read APP_PORT")
	}
}

func TestASlowAppGetsAWarningOnlyAfterMinutes(t *testing.T) {
	p := newAppPort(&RunOptions{AppPort: servers.FreePortNumber(t)})
	builds := false
	warningAfter := func(d time.Duration) string {
		p.started = time.Now().Add(-d)
		p.checked = p.started
		return p.warning(func() []int { return nil }, builds)
	}
	require.False(t, p.becomesSlow())
	require.Empty(t, warningAfter(30*time.Second))
	require.True(t, p.becomesSlow())
	require.False(t, p.becomesSlow(), "there is one line of waiting")
	builds = true
	require.Empty(t, warningAfter(2*listenTime), "a first compilation can take minutes")
	builds = false
	require.Contains(t, warningAfter(listenTime), "If it never listens, remove --app-port")
	require.Empty(t, warningAfter(time.Hour), "there is one warning")
}
