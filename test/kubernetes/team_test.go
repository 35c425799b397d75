//go:build kubernetes

package kubernetes

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// shopToken is the API token in testdata/join/shop.yaml.
const shopToken = "sesame"

// team is the namespace of that name, as its admin sees it. The admin has no other rights.
type team struct {
	cluster
	probe string
	// reports has the reports of the apps on this machine, which they post to reportURL.
	reports   *background
	reportURL string
}

// newTeam creates the namespace. Call remove.
func (c cluster) newTeam(t testing.TB) (m team, remove func()) {
	t.Helper()
	c.createStrictNamespace(t, "team")
	m = team{cluster: c, probe: c.loadProbe(t), reports: &background{}}
	m.env = append(slices.Clone(c.env), "KUBECONFIG="+c.adminOf(t, "team"), "USER=dev")
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		line, _ := io.ReadAll(r.Body)
		fmt.Fprintf(m.reports, "%s\n", line)
	}))
	m.reportURL = server.URL
	return m, func() {
		if t.Failed() {
			logs, _ := m.tryKubectl(t, "logs", "-l", "dapr.io/app-id", "-c", "daprd", "--tail=30", "--prefix")
			t.Log(logs)
		}
		server.Close()
		c.kubectl(t, "delete", "namespace", "team", "--timeout=120s")
	}
}

func (m team) deploy(t testing.TB, apps ...string) {
	t.Helper()
	for _, app := range apps {
		m.kubectl(t, "apply", "-f", "testdata/join/"+app+".yaml")
	}
	m.kubectl(t, "wait", "--for=condition=Available", "deployments", "--all", "--timeout=120s")
}

// process is a command that runs until it is stopped, or until the test ends.
type process struct {
	background
	cmd *exec.Cmd
	// ended is closed when the command has ended.
	ended chan struct{}
}

func (c cluster) start(t testing.TB, program string, args ...string) *process {
	t.Helper()
	p := &process{cmd: exec.CommandContext(t.Context(), program, args...), ended: make(chan struct{})}
	p.cmd.Dir, p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr, p.cmd.WaitDelay = c.home, c.env, p, p, 5*time.Second
	require.NoError(t, p.cmd.Start())
	go func() {
		defer close(p.ended)
		_ = p.cmd.Wait() // the result is in ProcessState
	}()
	t.Cleanup(func() {
		<-p.ended
		if t.Failed() {
			t.Logf("$ %s\n%s", strings.Join(args, " "), p.text())
		}
	})
	return p
}

// await waits until the output matches, and returns the groups. It looks often, because a benchmark uses it.
func (p *process) await(t testing.TB, pattern string) []string {
	t.Helper()
	re, late := regexp.MustCompile(pattern), time.After(2*time.Minute)
	for {
		if match := re.FindStringSubmatch(p.text()); match != nil {
			return match
		}
		select {
		case <-time.After(2 * time.Millisecond):
		case <-p.ended:
			require.Regexp(t, re, p.text(), "the command has ended")
		case <-late:
			require.Regexp(t, re, p.text())
		}
	}
}

// exitCode waits for the end of the command.
func (p *process) exitCode(t testing.TB) int {
	t.Helper()
	select {
	case <-p.ended:
	case <-time.After(time.Minute):
		t.Fatalf("the command does not end:\n%s", p.text())
	}
	return p.cmd.ProcessState.ExitCode()
}

func (p *process) interrupt(t testing.TB) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(os.Interrupt))
	p.exitCode(t)
}

// portForward returns the URL of a port of an app's pod.
func (m team) portForward(t testing.TB, app, port string) (url string, p *process) {
	t.Helper()
	p = m.start(t, filepath.Join(m.bin, "kubectl"), "port-forward", "--address=127.0.0.1", "deployment/"+app, ":"+port)
	return "http://" + p.await(t, `Forwarding from (\S+) `)[1], p
}

// session is a running "dapr run --join". api is the URL of its HTTP API.
type session struct {
	*process
	api string
}

// join returns when the local app is up. The app has the name of the session, and subscribes to the topic of the app id.
func (m team) join(t testing.TB, app, name string, flags ...string) session {
	t.Helper()
	port, api := servers.FreePort(t), servers.FreePort(t)
	args := append([]string{"run", "--join", "--session", name, "--app-id", app, "--app-port", port, "--dapr-http-port", api}, flags...)
	p := m.start(t, m.cli, append(args, "--", m.probe, "worker", "127.0.0.1:"+port, name, app, m.reportURL)...)
	p.await(t, "up and running")
	return session{p, "http://127.0.0.1:" + api}
}

// httpClient keeps a connection for each goroutine that sends.
var httpClient = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

// request sends a POST if there is a body, and else a GET. mark is the name of a session, or "".
func request(ctx context.Context, url, mark, body string) (string, error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Dapr-Api-Token": {shopToken}}
	if mark != "" {
		req.Header.Set("Baggage", "dapr-session="+mark)
	}
	resp, err := httpClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, response)
	}
	return string(response), err
}
