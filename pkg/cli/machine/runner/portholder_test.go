//go:build !windows

package runner

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func takenFiles(o RunOptions) []string {
	files, _ := filepath.Glob(filepath.Join(o.Layout.Instances(), "*.taken"))
	return files
}

func TestThePortOfAnotherProgram(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) { // neither a slow start nor an outage makes it the app
		case 1:
			time.Sleep(holderTimeout + holderInterval)
		case 2:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer other.Close()
	o := testOptions(t.TempDir(), "app", "listen", "127.0.0.1:0", "wait") // as for a debugger
	o.AppPort = freeport.Port(other.Listener)
	screen, signals, done := begin(o)
	waitShown(t, screen, " already listens on port "+strconv.Itoa(o.AppPort)+", the port of the app: stop it, or choose another port with --app-port")
	require.Eventually(t, func() bool { return requests.Load() > 3 }, patience, 5*time.Millisecond)
	require.Len(t, takenFiles(o), 1)
	require.NotContains(t, screen.String(), running)
	signals <- syscall.SIGINT
	<-done
	require.Empty(t, takenFiles(o))
}

func TestATakenPortThatBecomesFree(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(nil)
	o := testOptions(t.TempDir(), "app", "say", "up", "wait")
	o.AppPort = freeport.Port(other.Listener)
	screen, signals, done := begin(o)
	waitShown(t, screen, "== APP == up")
	require.Len(t, takenFiles(o), 1)
	other.Close()
	require.Eventually(t, func() bool { return len(takenFiles(o)) == 0 }, patience, 5*time.Millisecond)
	signals <- syscall.SIGINT
	<-done
}

func TestAPortThatIsTakenBeforeARestart(t *testing.T) {
	t.Parallel()
	gate := filepath.Join(t.TempDir(), "gate")
	o := testOptions(t.TempDir(), "app", "say", "up", "await", gate)
	o.AppPort = servers.FreePortNumber(t)
	o.Restart = RestartAlways
	screen, signals, done := begin(o)
	waitShown(t, screen, "== APP == up")
	require.Empty(t, takenFiles(o))
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(o.AppPort))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, os.WriteFile(gate, nil, 0o600))
	waitShown(t, screen, " already listens on port ")
	require.Len(t, takenFiles(o), 1)
	signals <- syscall.SIGINT
	<-done
}

func TestAProxyInFrontOfTheApp(t *testing.T) {
	t.Parallel()
	for name, withoutApp := range map[string]func(http.ResponseWriter, *http.Request, error){
		"bad gateway": func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		"own page":    func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusNotFound) },
		"hangs up":    func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := "127.0.0.1:" + strconv.Itoa(servers.FreePortNumber(t))
			forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
			forward.ErrorHandler = withoutApp
			proxy := httptest.NewServer(forward)
			defer proxy.Close()
			o := testOptions(t.TempDir(), "app", "listen", address, "wait")
			o.AppPort = freeport.Port(proxy.Listener)
			screen, signals, done := begin(o)
			waitShown(t, screen, running)
			require.Empty(t, takenFiles(o))
			signals <- syscall.SIGINT
			<-done
		})
	}
}

func TestTheCheckOfThePortCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(nil)
	defer other.Close()
	o := testOptions(t.TempDir(), "app", "wait")
	o.AppPort = freeport.Port(other.Listener)
	o.Env = append(o.Env, "DAPR_APP_PORT_CHECK=false")
	screen, signals, done := begin(o)
	waitShown(t, screen, running)
	require.Empty(t, takenFiles(o))
	signals <- syscall.SIGINT
	<-done
}

func TestThePortIsAskedInTheAppsProtocol(t *testing.T) {
	for _, protocol := range AppProtocols() {
		t.Run(protocol, func(t *testing.T) {
			server := httptest.NewUnstartedServer(http.NotFoundHandler())
			defer server.Close()
			wantStatus, wantGRPC := http.StatusNotFound, ""
			if strings.HasPrefix(protocol, "grpc") {
				server.Config.Handler = grpc.NewServer()
				wantStatus = http.StatusOK
			}
			switch protocol {
			case "http":
				server.Start()
			case "h2c":
				server.Config.Protocols = new(http.Protocols)
				server.Config.Protocols.SetUnencryptedHTTP2(true)
				server.Start()
			case "grpc":
				plain := grpc.NewServer()
				defer plain.Stop()
				go plain.Serve(server.Listener)
				wantGRPC = "12"
			default:
				server.EnableHTTP2 = protocol == "grpcs"
				server.StartTLS()
			}
			o := RunOptions{AppProtocol: protocol, AppPort: freeport.Port(server.Listener)}
			require.Eventually(t, func() bool {
				response := o.askPort(t.Context(), patience)
				return response.status == wantStatus && response.grpcStatus == wantGRPC
			}, patience, 5*time.Millisecond)
		})
	}
}
