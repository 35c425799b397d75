//go:build linux

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// oneNamespace is an API server whose user has rights only in the namespace shop. It has a pod APP-1 for each sidecar.
type oneNamespace map[string]*rig.Sidecar

func (n oneNamespace) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const pods = "/api/v1/namespaces/shop/pods"
	w.Header().Set("Content-Type", "application/json")
	switch p := r.URL.Path; {
	case p == "/version":
		fmt.Fprint(w, `{"gitVersion":"v1.33.0"}`)
	case p == pods && r.Method == http.MethodPost:
		fmt.Fprint(w, `{"apiVersion":"v1","kind":"Pod","spec":{"containers":[{"name":"daprd","image":"dapr:1"}]}}`)
	case p == pods && strings.Contains(r.URL.Query().Get("labelSelector"), "dapr-operator"): // the control plane is elsewhere
		fmt.Fprint(w, `{"apiVersion":"v1","kind":"PodList","items":[]}`)
	case p == pods:
		var items []string
		for app := range n {
			items = append(items, fmt.Sprintf(`{"metadata":{"namespace":"shop","name":"%s-1","annotations":{"dapr.io/enabled":"true"}},
				"spec":{"containers":[{"name":"daprd","args":["--app-id",%q,"--scheduler-host-address","scheduler:50006"]}]},
				"status":{"phase":"Running","containerStatuses":[{"name":"daprd","ready":true}]}}`, app, app))
		}
		fmt.Fprintf(w, `{"apiVersion":"v1","kind":"PodList","items":[%s]}`, strings.Join(items, ","))
	case strings.HasPrefix(p, pods) && path.Base(p) == "portforward":
		forwardPort(w, r, n[strings.TrimSuffix(path.Base(path.Dir(p)), "-1")].HTTPPort)
	default:
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"apiVersion":"v1","kind":"Status","status":"Failure","reason":"Forbidden","code":403,"message":"you may not"}`)
	}
}

// forwardPort does what a kubelet does, for a port of this machine.
func forwardPort(w http.ResponseWriter, r *http.Request, port int) {
	if _, err := httpstream.Handshake(r, w, []string{"portforward.k8s.io"}); err != nil {
		return
	}
	conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, func(stream httpstream.Stream, replied <-chan struct{}) error {
		go func() {
			<-replied
			defer stream.Close()
			if stream.Headers().Get("streamType") != "data" {
				return
			}
			target, err := new(net.Dialer).DialContext(r.Context(), "tcp", fmt.Sprintf("127.0.0.1:%d", port))
			if err != nil {
				return
			}
			go func() {
				defer target.Close()
				_, _ = io.Copy(target, stream)
			}()
			_, _ = io.Copy(stream, target)
		}()
		return nil
	})
	if conn != nil {
		defer conn.Close()
		<-conn.CloseChan()
	}
}

// writeKubeconfig returns the path of a kubeconfig for the namespace shop of an API server.
func writeKubeconfig(t *testing.T, server string) string {
	t.Helper()
	kubeconfig := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: c,
  clusters: [{name: c, cluster: {server: %q}}], contexts: [{name: c, context: {cluster: c, namespace: shop}}]}`, server), 0o600))
	return kubeconfig
}

func TestAdminOfOneNamespace(t *testing.T) {
	t.Parallel()
	const token = "dapr-api-token: secret"
	m := rig.NewMachine(t)
	start := func(namespace, id, config string) *rig.Sidecar {
		s := m.Start(id, rig.Given{
			AppPort: rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"entities":["%s-actor"]}`, id) })),
			Env:     []string{"NAMESPACE=" + namespace, "DAPR_API_TOKEN=secret"}, Config: config,
			Resources: `{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: store},
  spec: {type: state.in-memory, version: v1, metadata: [{name: actorStateStore, value: "true"}]}}`,
		})
		s.WaitLog("hosting the actor types")
		for _, name := range []string{"a", "b%20c"} {
			s.Call("POST", "/v1.0/actors/"+id+"-actor/ann/reminders/"+name, `{"dueTime":"1h","period":"2h"}`, token).Is(t, 204, "")
			if config == "" {
				s.Call("POST", "/v1.0/jobs/"+name, `{"schedule":"@every 9h","repeats":3}`, token).Is(t, 204, "")
			}
		}
		return s
	}
	cart, neighbour := start("shop", "cart", ""), start("bank", "cart", "")
	locked := start("shop", "locked", `{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: c},
  spec: {api: {denied: [{name: jobs, version: v1, protocol: http}]}}}`)
	var mayListResources atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if mayListResources.Load() && path.Dir(r.URL.Path) == "/apis/dapr.io/v1alpha1/namespaces/shop" {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"apiVersion":"dapr.io/v1alpha1","kind":"List","items":[{"kind":"Any","metadata":{"namespace":"shop","name":"mine"}}]}`)
			return
		}
		oneNamespace{"cart": cart, "locked": locked}.ServeHTTP(w, r)
	}))
	defer server.Close()
	kubeconfig := writeKubeconfig(t, server.URL)

	env := []string{"HOME=" + t.TempDir(), "DAPR_API_TOKEN=secret"}
	command := func(line string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "dapr"), append(strings.Fields(line), "-k", "--kubeconfig", kubeconfig)...)
		cmd.Env = env
		return cmd
	}
	// says runs a command, whose output must match the patterns.
	says := func(succeeds bool, line string, patterns ...string) string {
		t.Helper()
		out, err := command(line).CombinedOutput()
		t.Logf("$ dapr %s -k\n%s", line, out)
		require.Equal(t, succeeds, err == nil, "%s: %v", line, err)
		for _, pattern := range patterns {
			require.Regexp(t, pattern, string(out), line)
		}
		return string(out)
	}

	says(true, "list", "the apps of the namespace shop", "shop +cart")
	says(false, "list -A", "you may not")
	mayListResources.Store(true)
	says(true, "components", "those of the namespace shop", "shop +mine")
	says(true, "configurations", "those of the namespace shop", "shop +mine")
	says(false, "components -A", "you may not")
	says(false, "components --namespace bank", "give your own namespace with --namespace")
	mayListResources.Store(false)
	says(true, "version", "Control plane version: unknown", `Versions of the sidecars in the namespace shop: \S+\n`)
	says(true, "status", "cart +cart-1 +True +Connected +Connected")
	says(false, "status -n bank", "give your own namespace with --namespace")
	says(true, "doctor -o json", "only the namespace shop is checked", "would get one in the namespace shop", "2 sidecars connected to placement, and 2",
		"not checked: list components", `"warnings": 0`)

	says(true, "scheduler list", "shop +app/cart/b c +@every 9h +3", "actor/locked-actor/ann/a +@every 2h0m0s +1h",
		"Left out: app locked .*API lists", "Left out: the progress")
	says(true, "scheduler get app/cart/a actor/cart-actor/ann/a -o json", `"repeats": 3`, `"count": null`, `"name": "actor/cart-actor/ann/a"`)
	says(false, "scheduler get app/cart/none", `not found in namespace "shop"`)
	says(false, "scheduler delete app/stopped/a", "no sidecar that runs in the namespace shop has this app")
	says(false, "scheduler delete app/locked/a", "API lists")
	says(false, "scheduler delete app/cart/a -n bank", "you may not")
	says(false, "scheduler delete-all workflow", "workflows need permission")
	says(false, "scheduler list --filter workflow", "workflows need permission")
	says(false, "scheduler export -o -", "an export needs permission to list pods and to create pods/portforward in the namespace of the scheduler")
	says(false, "scheduler delete-all all", "nothing was deleted: app locked")

	require.Regexp(t, `(?s)the progress of jobs.*Also left out: app locked.*>b c<.*locked-actor / ann`, dashboardPage(t, command("dashboard --port 0"), "jobs?_wait=1"))

	says(true, "scheduler delete app/cart/a app/cart/a", "Deleted app/cart/a", "has no job app/cart/a")
	says(true, "scheduler delete-all app/cart", `Deleted 1 job in namespace "shop"`)
	says(true, "scheduler delete-all actor/cart-actor/ann", "Deleted 2 jobs")
	require.NotContains(t, says(true, "scheduler list", "actor/locked-actor/ann/b c"), "/cart")
	require.Equal(t, 2, strings.Count(neighbour.Call("GET", "/v1.0/jobs", "", token).Body, `"name"`))
	require.Equal(t, 2, strings.Count(neighbour.Call("GET", "/v1.0/actors/cart-actor/ann/reminders", "", token).Body, `"name"`))

	env = env[:1]
	says(false, "scheduler list", "set DAPR_API_TOKEN")
	says(true, "status", "cart +cart-1 +True +Unknown +Unknown", "set DAPR_API_TOKEN")

	env = append(env, "DAPR_API_TOKEN=secret")
	m.Service.Stop()
	cart.Await("doctor reports the lost connections", func() bool {
		out := says(true, "doctor")
		return strings.Contains(out, "no connection to placement in cart-1") && strings.Contains(out, "no connection to the scheduler in cart-1")
	})
}

// dashboardPage starts a dashboard, and returns one of its pages.
func dashboardPage(t *testing.T, cmd *exec.Cmd, page string) string {
	t.Helper()
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
	}()
	var address []string
	for lines := bufio.NewScanner(out); address == nil && lines.Scan(); {
		address = regexp.MustCompile(`http://\S+/\?token=\w+`).FindStringSubmatch(lines.Text())
	}
	require.NotNil(t, address, "the command prints its address")
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{}}
	var body []byte
	base := ""
	for _, link := range []string{address[0], page} {
		res, err := browser.Get(base + link)
		require.NoError(t, err)
		base = res.Request.URL.String() // the token leads to the overview, below a random path
		body, err = io.ReadAll(res.Body)
		res.Body.Close()
		require.NoError(t, err)
	}
	return string(body)
}
