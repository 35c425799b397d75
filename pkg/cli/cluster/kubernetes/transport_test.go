package kubernetes

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/discovery"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func responseVersion(w http.ResponseWriter, _ *http.Request) {
	io.WriteString(w, `{"gitVersion":"v1.33.0"}`)
}

// withLogin returns a client whose login program runs the script before it prints a token.
func withLogin(t *testing.T, script string) *Client {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("the login program needs sh")
	}
	server := httptest.NewTLSServer(http.HandlerFunc(responseVersion))
	t.Cleanup(server.Close)
	const version = "client.authentication.k8s.io/v1beta1"
	script += `; echo '{"apiVersion": "` + version + `", "kind": "ExecCredential", "status": {"token": "t"}}'`
	path := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `{current-context: c, contexts: [{name: c, context: {cluster: c, user: ann}}],
clusters: [{name: c, cluster: {server: %q, insecure-skip-tls-verify: true}}],
users: [{name: ann, user: {exec: {apiVersion: %s, command: sh, args: [-c, %q]}}}]}`, server.URL, version, script), 0o600))
	c, err := Connect(Options{Kubeconfig: path})
	require.NoError(t, err)
	return c
}

func TestTheLoginComesBeforeTheTimeLimit(t *testing.T) {
	runs := filepath.Join(t.TempDir(), "runs")
	c := withLogin(t, fmt.Sprintf("echo run >> '%s'", runs))
	require.NoError(t, c.request(t.Context(), "ask", func(ctx context.Context) error {
		require.FileExists(t, runs)
		return c.Clientset.Discovery().RESTClient().Get().AbsPath("/version").Do(ctx).Error()
	}))
	got, err := os.ReadFile(runs)
	require.NoError(t, err)
	require.Equal(t, "run\n", string(got))

	_, err = withLogin(t, "exit 3").ServerVersion(t.Context())
	require.ErrorContains(t, err, `as the user "ann": getting credentials: exec: executable sh failed with exit code 3`)
}

func TestAnInterruptEndsTheWaitForALogin(t *testing.T) {
	waiting := filepath.Join(t.TempDir(), "waiting") // the program ends when the directory is removed
	c := withLogin(t, fmt.Sprintf("touch '%s'; while test -e '%[1]s'; do sleep 0.1; done", waiting))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := c.ServerVersion(ctx)
		ended <- err
	}()
	eventually.True(t, func() bool {
		_, err := os.Stat(waiting)
		return err == nil
	}, "the program runs")
	cancel()
	eventually.True(t, func() bool { return len(ended) == 1 }, "the wait ends")
	require.ErrorIs(t, <-ended, context.Canceled)
}

func TestClientsShareTheirConnections(t *testing.T) {
	var clients sync.Map
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		clients.Store(r.RemoteAddr, true)
		responseVersion(w, r)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	path := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(path, fmt.Appendf(nil,
		"{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q, insecure-skip-tls-verify: true}}]}", server.URL), 0o600))
	c, err := Connect(Options{Kubeconfig: path})
	require.NoError(t, err)
	for range 3 {
		config, err := c.Getter().ToRESTConfig()
		require.NoError(t, err)
		_, err = discovery.NewDiscoveryClientForConfigOrDie(config).ServerVersion()
		require.NoError(t, err)
	}
	connections := 0
	for range clients.Range {
		connections++
	}
	require.Equal(t, 1, connections)
}

func TestAStreamNoticesASilentAPIServer(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		responseVersion(w, r)
		if strings.HasSuffix(r.URL.Path, "/log") {
			http.NewResponseController(w).Flush()
			<-t.Context().Done()
		}
	}))
	t.Cleanup(server.Close)
	cable := servers.NewCable(t, server.Listener.Addr().String())
	c, err := Connect(Options{Kubeconfig: kubeconfig(t, "test", "http://"+cable.Address)})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // the library's own settings need longer
	defer cancel()
	log, err := c.Clientset.CoreV1().Pods("team").GetLogs("shop-1", &corev1.PodLogOptions{Follow: true}).Stream(ctx)
	require.NoError(t, err)
	defer log.Close()
	cable.Forget(t)
	_, err = io.ReadAll(log)
	require.ErrorIs(t, err, syscall.ETIMEDOUT)
	_, err = c.ServerVersion(t.Context())
	require.NoError(t, err)
}
