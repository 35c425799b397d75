package root

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// kubeconfig leads to an API server that responds to every request with response.
func kubeconfig(t *testing.T, user string, response http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewTLSServer(response) // nobody logs in to a server without
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "config")
	text := fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: here
clusters: [{name: here, cluster: {server: %q, insecure-skip-tls-verify: true}}]
contexts: [{name: here, context: {cluster: here, user: me}}]
users: [{name: me, user: %s}]
`, server.URL, user)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func controlPlane(version string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Warning", `299 - "old and deprecated"`)
		if r.URL.Path != "/api/v1/pods" {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		_, _ = io.WriteString(w, `{"kind": "PodList", "apiVersion": "v1", "items": [{
			"metadata": {"namespace": "dapr-system", "name": "dapr-operator-1", "labels": {"app": "dapr-operator"}},
			"spec": {"containers": [{"name": "dapr-operator", "image": "localhost:5000/dapr:`+version+`"}]}}]}`)
	}
}

// The cluster has one second to respond, so the clock is simulated.
func TestVersionWarnsOfSkewByItself(t *testing.T) {
	p := newPerson(t)
	var err error
	p.cluster, err = kubernetes.Connect(kubernetes.Options{Kubeconfig: kubeconfig(t, "{token: x}", http.NotFound)})
	require.NoError(t, err)
	p.cluster.Clientset = fake.NewClientset(servicePod("dapr-operator", "dapr-operator-1"))
	synctest.Test(t, func(t *testing.T) {
		p.t = t
		requireVersion(t, p, "⚠  The control plane has version 1.2.3, this program edge. One of them is not a release, so compatibility is unknown. "+
			"Use dapr 1.2.3, or run \"dapr upgrade -k\"\n")
	})
}

// requireVersion runs "dapr version" in both formats, and expects the warning.
func requireVersion(t *testing.T, p *person, warning string) {
	t.Helper()
	out, errOut, code := p.run("version")
	require.Zero(t, code)
	require.Equal(t, "CLI version: edge \nRuntime version: n/a\n", out)
	require.Equal(t, warning, errOut)

	out, errOut, code = p.run("version", "-o", "json")
	require.Zero(t, code)
	require.JSONEq(t, `{"Cli version": "edge", "Runtime version": "n/a", "Cli implementation version": "edge", "Runtime implementation version": "n/a"}`, out)
	var shown string
	for _, line := range statusLines(t, errOut) {
		shown += fmt.Sprintln("⚠ ", line["msg"])
	}
	require.Equal(t, warning, shown)
}

func TestVersionIsSilentWithoutSkew(t *testing.T) {
	t.Parallel() // it spends its time waiting for the server that hangs
	for name, tt := range map[string]struct {
		user     string
		response http.HandlerFunc
	}{
		"none": {user: "{token: x}", response: controlPlane("edge")},
		"no Dapr": {user: "{token: x}", response: func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"kind": "PodList", "apiVersion": "v1"}`)
		}},
		"no right": {user: "{token: x}", response: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }},
		"no API":   {user: "{token: x}", response: func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") }},
		// Who has not asked for the cluster has not asked to log in to it.
		"login": {user: `{exec: {apiVersion: client.authentication.k8s.io/v1, command: sh, args: [-c, "echo login >&2; exit 1"], interactiveMode: Never}}`, response: controlPlane("1.2.3")},
		"hangs": {user: "{token: x}", response: func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPerson(t)
			p.env = append(p.env, "KUBECONFIG="+kubeconfig(t, tt.user, tt.response))
			begun := time.Now()
			requireVersion(t, p, "")
			require.Less(t, time.Since(begun), time.Minute, "twice the limit of other requests")
		})
	}
}

func TestVersionWithoutKubeconfig(t *testing.T) {
	p := newPerson(t)
	for _, path := range []string{"", filepath.Join(t.TempDir(), "none")} {
		p.env = append(p.env, "KUBECONFIG="+path)
		out, errOut, code := p.run("version")
		require.Zero(t, code)
		require.Equal(t, "CLI version: edge \nRuntime version: n/a\n", out)
		require.Empty(t, errOut)
	}
}
