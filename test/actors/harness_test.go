// Package actors tests actors, reminders and jobs with real processes: sidecars, and the services that they need.
package actors

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/instances"
	"github.com/hyperdapr/dapr/pkg/localservice"
	"github.com/hyperdapr/dapr/test/eventually"
	"github.com/hyperdapr/dapr/test/programs"
)

// deadline is long, because a busy machine must not make a test fail.
const deadline = 30 * time.Second

var buildPrograms = sync.OnceValues(func() (string, error) {
	return programs.Build("../..", "./cmd/daprd", "./cmd/controlplane")
})

// buildAllDrivers takes long, so only the tests that need it wait for it.
var buildAllDrivers = sync.OnceValues(func() (string, error) { return programs.Build("../..", "./cmd/daprd-all") })

// program returns the path of daprd, daprd-all or controlplane.
func program(t *testing.T, name string) string {
	t.Helper()
	build := buildPrograms
	if name == "daprd-all" {
		build = buildAllDrivers
	}
	folder, err := build()
	require.NoError(t, err)
	return filepath.Join(folder, name)
}

// next returns the next value of the channel.
func next[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(deadline):
		t.Fatal("nothing arrives")
	}
	return value
}

// process is a program that a test has started. It is killed at the end of the test.
type process struct {
	t       *testing.T
	cmd     *exec.Cmd
	logFile string
	exited  chan struct{}
}

// spawn starts daprd or controlplane without the environment of the test.
func spawn(t *testing.T, home, name string, args, env []string) *process {
	t.Helper()
	p := &process{t: t, cmd: exec.Command(program(t, name), args...), logFile: filepath.Join(t.TempDir(), "log"), exited: make(chan struct{})}
	log, err := os.Create(p.logFile)
	require.NoError(t, err)
	defer log.Close()
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = home, log, log
	p.cmd.Env = append([]string{"HOME=" + home, "USERPROFILE=" + home, programs.WatchRaces(t)}, env...)
	endWithParent(p.cmd)
	require.NoError(t, p.cmd.Start())
	go func() {
		_ = p.cmd.Wait() // ProcessState has the result
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Logf("%s %s\n%s", name, strings.Join(args, " "), p.log())
		}
	})
	return p
}

func (p *process) log() string {
	data, err := os.ReadFile(p.logFile)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// waitLog waits until the log contains the text.
func (p *process) waitLog(text string) {
	p.t.Helper()
	eventually.True(p.t, func() bool { return strings.Contains(p.log(), text) }, "the log has %q", text)
}

// await waits for a condition, and fails at once if the process ends.
func (p *process) await(what string, condition func() bool) {
	p.t.Helper()
	eventually.True(p.t, func() bool {
		select {
		case <-p.exited:
			p.t.Fatalf("the process has ended before %s", what)
		default:
		}
		return condition()
	}, "%s", what)
}

func (p *process) signal(s os.Signal) {
	p.t.Helper()
	require.NoError(p.t, p.cmd.Process.Signal(s))
}

// wait waits for the end and returns the exit code.
func (p *process) wait() int {
	p.t.Helper()
	next(p.t, p.exited)
	return p.cmd.ProcessState.ExitCode()
}

// stop ends the process gracefully.
func (p *process) stop() {
	p.t.Helper()
	p.signal(syscall.SIGTERM)
	require.Zero(p.t, p.wait(), "exit code")
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have ended
	<-p.exited
}

// machine is a home folder with the local service, which has placement and the scheduler.
type machine struct {
	t            *testing.T
	home, folder string
	// service is "controlplane local".
	service *process
}

// newMachine starts the local service with more arguments.
func newMachine(t *testing.T, args ...string) *machine {
	t.Helper()
	m := &machine{t: t, home: t.TempDir()}
	m.folder = localservice.Folder(filepath.Join(m.home, ".dapr", "data"))
	m.startService(args...)
	return m
}

// startService starts the local service, also after its end. Running sidecars connect to it.
func (m *machine) startService(args ...string) {
	m.t.Helper()
	m.service = spawn(m.t, m.home, "controlplane", append([]string{"local", "--folder", m.folder}, args...), nil)
	m.service.await("the local service is ready", func() bool {
		s, err := localservice.Read(m.folder)
		return err == nil && s.API != "" && s.PID == m.service.cmd.Process.Pid
	})
}

// given configures a sidecar. The zero value has no app and no resources.
type given struct {
	// appPort is the port of the app; see serveApp.
	appPort int
	// resources and config are YAML documents.
	resources, config string
	// args and env are added to those that all sidecars in these tests have.
	args, env []string
	// program is daprd-all for a driver that daprd lacks.
	program string
}

// serveApp serves an HTTP app until the test ends, and returns its port.
func serveApp(t *testing.T, h http.Handler) int {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.Listener.Addr().(*net.TCPAddr).Port
}

// sidecar is a daprd with clients for its APIs.
type sidecar struct {
	*process
	instances.Instance
	runtimev1.DaprClient
	client *http.Client
}

// start starts a sidecar that uses the local service as under "dapr run", unless its arguments name other
// services. It waits until the app could call the sidecar.
func (m *machine) start(appID string, g given) *sidecar {
	m.t.Helper()
	g.env = append([]string{localservice.FolderEnv + "=" + m.folder}, g.env...)
	return startSidecar(m.t, m.home, appID, g)
}

// startSidecar starts a sidecar that knows only the services that its arguments name.
func startSidecar(t *testing.T, home, appID string, g given) *sidecar {
	t.Helper()
	args := []string{
		"--app-id", appID, "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0",
		"--dapr-listen-addresses", "127.0.0.1", "--dapr-internal-grpc-listen-address", "127.0.0.1", "--metrics-listen-address", "127.0.0.1",
	}
	write := func(content string) string {
		path := filepath.Join(t.TempDir(), "given.yaml")
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	if g.appPort != 0 {
		args = append(args, "--app-port", strconv.Itoa(g.appPort))
	}
	if g.resources != "" {
		args = append(args, "--resources-path", filepath.Dir(write(g.resources)))
	}
	if g.config != "" {
		args = append(args, "--config", write(g.config))
	}
	s := &sidecar{client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	s.process = spawn(t, home, cmp.Or(g.program, "daprd"), append(args, g.args...), append([]string{"DAPR_SAME_USER_ONLY=true"}, g.env...))
	s.await("daprd registers", func() bool {
		all, _ := instances.List(instances.Folder(filepath.Join(home, ".dapr")))
		i := slices.IndexFunc(all, func(i instances.Instance) bool { return i.PID == s.cmd.Process.Pid })
		if i >= 0 {
			s.Instance = all[i]
		}
		return i >= 0
	})
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", s.GRPCPort), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	s.DaprClient = runtimev1.NewDaprClient(conn)
	t.Cleanup(func() {
		s.client.CloseIdleConnections()
		_ = conn.Close()
	})
	s.waitFor("/v1.0/healthz/outbound")
	return s
}

// answer is a complete HTTP response.
type answer struct {
	status int
	header http.Header
	body   string
}

// call sends a request to the HTTP API. Headers have the form "Name: value".
func (s *sidecar) call(method, path, body string, headers ...string) answer {
	s.t.Helper()
	a, err := s.try(method, path, body, headers...)
	require.NoError(s.t, err)
	return a
}

// try is call for other goroutines, and for sidecars that may have ended.
func (s *sidecar) try(method, path, body string, headers ...string) (answer, error) {
	return s.request(s.HTTPPort, method, path, body, headers...)
}

func (s *sidecar) request(port int, method, path, body string, headers ...string) (answer, error) {
	req, err := http.NewRequestWithContext(s.t.Context(), method, fmt.Sprintf("http://127.0.0.1:%d%s", port, path), strings.NewReader(body))
	if err != nil {
		return answer{}, err
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	res, err := s.client.Do(req)
	if err != nil {
		return answer{}, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	return answer{res.StatusCode, res.Header, string(data)}, err
}

// waitFor waits until a request for the path answers 204.
func (s *sidecar) waitFor(path string) {
	s.t.Helper()
	s.await(path+" is ready", func() bool {
		a, err := s.try(http.MethodGet, path, "")
		return err == nil && a.status == http.StatusNoContent
	})
}

// waitMetric waits until the metrics contain the text.
func (s *sidecar) waitMetric(text string) {
	s.t.Helper()
	s.await("the metrics have "+text, func() bool {
		a, err := s.request(s.MetricsPort, http.MethodGet, "/", "")
		return err == nil && strings.Contains(a.body, text)
	})
}
