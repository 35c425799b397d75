// Package rig starts sidecars and the services that they need, for tests in the folders below test.
package rig

import (
	"cmp"
	"encoding/json"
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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/instances"
	"github.com/hyperdapr/dapr/pkg/localservice"
	"github.com/hyperdapr/dapr/test/eventually"
	"github.com/hyperdapr/dapr/test/programs"
)

// Deadline is long, because a busy machine must not make a test fail.
const Deadline = time.Minute

var buildPrograms = sync.OnceValues(func() (string, error) {
	return programs.Build("../..", "./cmd/daprd", "./cmd/controlplane")
})

// buildAllDrivers takes long, so only the tests that need it wait for it.
var buildAllDrivers = sync.OnceValues(func() (string, error) { return programs.Build("../..", "./cmd/daprd-all") })

// Program returns the path of daprd, daprd-all or controlplane. An absolute path stands for itself.
func Program(t *testing.T, name string) string {
	t.Helper()
	if filepath.IsAbs(name) {
		return name
	}
	build := buildPrograms
	if name == "daprd-all" {
		build = buildAllDrivers
	}
	folder, err := build()
	require.NoError(t, err)
	return filepath.Join(folder, name)
}

// Next returns the next value of the channel.
func Next[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(Deadline):
		t.Fatal("nothing arrives")
	}
	return value
}

// Process is a program that a test has started. It is killed at the end of the test.
type Process struct {
	T       *testing.T
	Cmd     *exec.Cmd
	logFile string
	Exited  chan struct{}
}

// Spawn starts a Program without the environment of the test.
func Spawn(t *testing.T, home, name string, args, env []string) *Process {
	t.Helper()
	p := &Process{T: t, Cmd: exec.Command(Program(t, name), args...), logFile: filepath.Join(t.TempDir(), "log"), Exited: make(chan struct{})}
	log, err := os.Create(p.logFile)
	require.NoError(t, err)
	defer log.Close()
	p.Cmd.Dir, p.Cmd.Stdout, p.Cmd.Stderr = home, log, log
	p.Cmd.Env = append([]string{"HOME=" + home, "USERPROFILE=" + home, programs.WatchRaces(t)}, env...)
	EndWithParent(p.Cmd)
	require.NoError(t, p.Cmd.Start())
	go func() {
		_ = p.Cmd.Wait() // ProcessState has the result
		close(p.Exited)
	}()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s %s\n%s", name, strings.Join(args, " "), p.Log())
		}
	})
	return p
}

// Log returns what the process has written so far.
func (p *Process) Log() string {
	data, err := os.ReadFile(p.logFile)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// WaitLog waits until the log contains the text.
func (p *Process) WaitLog(text string) {
	p.T.Helper()
	eventually.True(p.T, func() bool { return strings.Contains(p.Log(), text) }, "the log has %q", text)
}

// Await waits for a condition, and fails at once if the process ends.
func (p *Process) Await(what string, condition func() bool) {
	p.T.Helper()
	eventually.True(p.T, func() bool {
		select {
		case <-p.Exited:
			p.T.Fatalf("the process has ended before %s", what)
		default:
		}
		return condition()
	}, "%s", what)
}

// Signal sends a signal.
func (p *Process) Signal(s os.Signal) {
	p.T.Helper()
	require.NoError(p.T, p.Cmd.Process.Signal(s))
}

// Wait waits for the end and returns the exit code.
func (p *Process) Wait() int {
	p.T.Helper()
	Next(p.T, p.Exited)
	return p.Cmd.ProcessState.ExitCode()
}

// Stop ends the process gracefully.
func (p *Process) Stop() {
	p.T.Helper()
	p.Signal(syscall.SIGTERM)
	require.Zero(p.T, p.Wait(), "exit code")
}

// Kill ends the process at once, and waits for that.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill() // it may have ended
	<-p.Exited
}

// Machine is a home folder with the local service, which has placement and the scheduler.
type Machine struct {
	T            *testing.T
	Home, Folder string
	// Service is "controlplane local".
	Service *Process
}

// NewMachine starts the local service with more arguments.
func NewMachine(t *testing.T, args ...string) *Machine {
	t.Helper()
	m := &Machine{T: t, Home: t.TempDir()}
	m.Folder = localservice.Folder(filepath.Join(m.Home, ".dapr", "data"))
	m.StartService(args...)
	return m
}

// StartService starts the local service, also after its end. Running sidecars connect to it.
func (m *Machine) StartService(args ...string) {
	m.T.Helper()
	// With the default, a stall of three seconds would end the leases, and so deactivate all actors.
	m.Service = Spawn(m.T, m.Home, "controlplane", append([]string{"local", "--folder", m.Folder, "--placement-timeout", "1m"}, args...), nil)
	m.Service.Await("the local service is ready", func() bool {
		s, err := localservice.Read(m.Folder)
		return err == nil && s.API != "" && s.PID == m.Service.Cmd.Process.Pid
	})
}

// Given configures a sidecar. The zero value has no app and no resources.
type Given struct {
	// AppPort is the port of the app; see ServeApp.
	AppPort int
	// Resources and Config are YAML documents.
	Resources, Config string
	// Args and Env are added to those that all sidecars in these tests have.
	Args, Env []string
	// Program is daprd-all for a driver that daprd lacks.
	Program string
}

// ServeApp serves an HTTP app until the test ends, and returns its port.
func ServeApp(t *testing.T, h http.Handler) int {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.Listener.Addr().(*net.TCPAddr).Port
}

// Sidecar is a daprd with clients for its APIs.
type Sidecar struct {
	*Process
	instances.Instance
	runtimev1.DaprClient
	// Conn is the connection of DaprClient.
	Conn   *grpc.ClientConn
	Client *http.Client
}

// Start starts a sidecar that uses the local service as under "dapr run", unless its arguments name other
// services. It waits until the app could call the sidecar.
func (m *Machine) Start(appID string, g Given) *Sidecar {
	m.T.Helper()
	g.Env = append([]string{localservice.FolderEnv + "=" + m.Folder}, g.Env...)
	return StartSidecar(m.T, m.Home, appID, g)
}

// StartSidecar starts a sidecar that knows only the services that its arguments name.
func StartSidecar(t *testing.T, home, appID string, g Given) *Sidecar {
	t.Helper()
	args := []string{
		"--app-id", appID, "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0",
		"--dapr-listen-addresses", "127.0.0.1", "--dapr-internal-grpc-listen-address", "127.0.0.1", "--metrics-listen-address", "127.0.0.1",
		"--dapr-graceful-shutdown-seconds", "40",
	}
	write := func(content string) string {
		path := filepath.Join(t.TempDir(), "given.yaml")
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	if g.AppPort != 0 {
		args = append(args, "--app-port", strconv.Itoa(g.AppPort))
	}
	if g.Resources != "" {
		args = append(args, "--resources-path", filepath.Dir(write(g.Resources)))
	}
	if g.Config != "" {
		args = append(args, "--config", write(g.Config))
	}
	s := &Sidecar{Client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	s.Process = Spawn(t, home, cmp.Or(g.Program, "daprd"), append(args, g.Args...), append([]string{"DAPR_SAME_USER_ONLY=true"}, g.Env...))
	s.Await("daprd registers", func() bool {
		all, _ := instances.List(instances.Folder(filepath.Join(home, ".dapr")))
		i := slices.IndexFunc(all, func(i instances.Instance) bool { return i.PID == s.Cmd.Process.Pid })
		if i >= 0 {
			s.Instance = all[i]
		}
		return i >= 0
	})
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", s.GRPCPort), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	s.Conn, s.DaprClient = conn, runtimev1.NewDaprClient(conn)
	t.Cleanup(func() {
		s.Client.CloseIdleConnections()
		_ = conn.Close()
	})
	s.WaitFor("/v1.0/healthz/outbound")
	return s
}

// Answer is a complete HTTP response.
type Answer struct {
	Status int
	Header http.Header
	Body   string
}

// Is checks the status and the body.
func (a Answer) Is(t *testing.T, status int, body string) {
	t.Helper()
	require.Equal(t, fmt.Sprint(status, " ", body), fmt.Sprint(a.Status, " ", a.Body))
}

// IsError checks an error of the API. Its message must contain the given one.
func (a Answer) IsError(t *testing.T, status int, code, message string) {
	t.Helper()
	var e struct{ ErrorCode, Message string }
	require.NoError(t, json.Unmarshal([]byte(a.Body), &e), "%d %s", a.Status, a.Body)
	assert.Equal(t, fmt.Sprint(status, " ", code), fmt.Sprint(a.Status, " ", e.ErrorCode), e.Message)
	assert.Contains(t, e.Message, message)
}

// Call sends a request to the HTTP API. Headers have the form "Name: value".
func (s *Sidecar) Call(method, path, body string, headers ...string) Answer {
	s.T.Helper()
	a, err := s.Try(method, path, body, headers...)
	require.NoError(s.T, err)
	return a
}

// Try is Call for other goroutines, and for sidecars that may have ended.
func (s *Sidecar) Try(method, path, body string, headers ...string) (Answer, error) {
	return s.Request(s.HTTPPort, method, path, body, headers...)
}

// Request is Try for any port of the sidecar.
func (s *Sidecar) Request(port int, method, path, body string, headers ...string) (Answer, error) {
	req, err := http.NewRequestWithContext(s.T.Context(), method, fmt.Sprintf("http://127.0.0.1:%d%s", port, path), strings.NewReader(body))
	if err != nil {
		return Answer{}, err
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	res, err := s.Client.Do(req)
	if err != nil {
		return Answer{}, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	return Answer{res.StatusCode, res.Header, string(data)}, err
}

// WaitFor waits until a request for the path answers 204.
func (s *Sidecar) WaitFor(path string) {
	s.T.Helper()
	s.Await(path+" is ready", func() bool {
		a, err := s.Try(http.MethodGet, path, "")
		return err == nil && a.Status == http.StatusNoContent
	})
}

// WaitMetric waits until the metrics contain the text.
func (s *Sidecar) WaitMetric(text string) {
	s.T.Helper()
	s.Await("the metrics have "+text, func() bool {
		a, err := s.Request(s.MetricsPort, http.MethodGet, "/", "")
		return err == nil && strings.Contains(a.Body, text)
	})
}
