// Package daprd tests the sidecar as a process, with flags, files, signals and
// ports. Each test has its own home folder.
package daprd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/catalog"
	"github.com/hyperdapr/dapr/pkg/instances"
	"github.com/hyperdapr/dapr/test/programs"
)

// program returns the path of a program under test. Each is built when a test first needs it.
type program func() (string, error)

var (
	daprdAlone = lazily(programs.Build, "./cmd/daprd")
	// daprdWithAll has daprd-all in its folder.
	daprdWithAll = lazily(programs.Build, "./cmd/daprd", "./cmd/daprd-all")
	// plainDaprd never has the race detector, which needs much memory.
	plainDaprd          = lazily(programs.BuildPlain, "./cmd/daprd")
	controlPlaneProgram = lazily(programs.Build, "./cmd/controlplane")
)

// lazily returns the program of the first package.
func lazily(build func(string, ...string) (string, error), packages ...string) program {
	return sync.OnceValues(func() (string, error) {
		folder, err := build("../..", packages...)
		return filepath.Join(folder, filepath.Base(packages[0])), err
	})
}

func (p program) path(t *testing.T) string {
	t.Helper()
	path, err := p()
	require.NoError(t, err)
	return path
}

// daprdFor returns a daprd that has the drivers for the resources.
func daprdFor(resources string) program {
	if slices.ContainsFunc(catalog.All(), func(c catalog.Component) bool { return c.OnlyInAll && strings.Contains(resources, c.Type) }) {
		return daprdWithAll
	}
	return daprdAlone
}

// given configures a sidecar. The zero value has no resources and its own home
// folder.
type given struct {
	// home is the home folder. Sidecars find each other if they have the same
	// one.
	home string
	// resources and config are YAML documents.
	resources, config string
	// args and env are added to those that all sidecars in these tests have.
	args, env []string
	// program is by default a daprd that has the drivers for the resources.
	program program
}

// deadline is long, because a busy machine must not make a test fail.
const deadline = time.Minute

// eventually waits until the condition is true. If that takes too long, the
// test fails with the message.
func eventually(t *testing.T, wrong string, condition func() bool) {
	t.Helper()
	within(t, deadline, wrong, condition)
}

// within is eventually with another deadline.
func within(t *testing.T, deadline time.Duration, wrong string, condition func() bool) {
	t.Helper()
	// The pauses grow, because each look takes CPU time from the programs for which the test waits.
	for start := time.Now(); !condition(); time.Sleep(min(5*time.Millisecond+time.Since(start)/20, 100*time.Millisecond)) {
		if time.Since(start) > deadline {
			t.Fatal(wrong)
		}
	}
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

// process is a daprd that was started.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	log    logFile
	exited chan struct{}
}

// logFile has the output of a program. The program writes to the file itself, so that a line is
// there before everything that the program does next. A pipe would need a goroutine of the test.
type logFile struct{ file *os.File }

func newLogFile(t *testing.T) logFile {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.Close() }) // nothing was written here
	return logFile{f}
}

// capture makes the command write to the file. For any other type than *os.File, os/exec makes a pipe.
func (l logFile) capture(cmd *exec.Cmd) { cmd.Stdout, cmd.Stderr = l.file, l.file }

func (l logFile) String() string {
	data, err := os.ReadFile(l.file.Name())
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// spawn starts daprd without the environment variables of the test.
func spawn(t *testing.T, home string, args, env []string) *process {
	t.Helper()
	return daprdAlone.spawn(t, home, args, env)
}

func (p program) spawn(t *testing.T, home string, args, env []string) *process {
	t.Helper()
	cmd := exec.Command(p.path(t), args...)
	cmd.Dir = home
	cmd.Env = append([]string{"HOME=" + home, "USERPROFILE=" + home}, env...)
	return run(t, cmd)
}

// run starts a command, which it kills at the end of the test.
func run(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{t: t, cmd: cmd, log: newLogFile(t), exited: make(chan struct{})}
	p.log.capture(p.cmd)
	cmd.Env = append(cmd.Environ(), programs.WatchRaces(t))
	endWithParent(p.cmd)
	require.NoError(t, p.cmd.Start())
	go func() {
		_ = p.cmd.Wait() // ProcessState has the result
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Logf("%s\n%s", strings.Join(cmd.Args[1:], " "), p.log.String())
		}
	})
	return p
}

// wait waits for the end and returns the exit code. It is -1 after a signal
// such as SIGKILL.
func (p *process) wait() int {
	p.t.Helper()
	select {
	case <-p.exited:
	case <-time.After(deadline):
		p.t.Fatal("daprd does not end")
	}
	return p.cmd.ProcessState.ExitCode()
}

func (p *process) running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

func (p *process) signal(s os.Signal) {
	p.t.Helper()
	require.NoError(p.t, p.cmd.Process.Signal(s))
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	<-p.exited
}

// waitLog waits until the log contains the text.
func (p *process) waitLog(text string) {
	p.t.Helper()
	eventually(p.t, "no "+text+" in the log", func() bool { return strings.Contains(p.log.String(), text) })
}

// waitLogOnce is waitLog, and fails if more than one line contains the text.
func (p *process) waitLogOnce(text string) {
	p.t.Helper()
	p.waitLog(text)
	require.Len(p.t, p.lines(text), 1, text)
}

// lines returns the lines of the log that contain the text.
func (p *process) lines(text string) []string {
	var found []string
	for line := range strings.Lines(p.log.String()) {
		if strings.Contains(line, text) {
			found = append(found, strings.TrimSpace(line))
		}
	}
	return found
}

// finished runs daprd until it ends by itself.
func finished(t *testing.T, home string, args, env []string) (code int, text string) {
	t.Helper()
	if home == "" {
		home = t.TempDir()
	}
	p := spawn(t, home, args, env)
	return p.wait(), p.log.String()
}

// sidecar is a daprd with clients for its APIs.
type sidecar struct {
	*process
	id, home string
	// resources is the folder, config the file.
	resources, config string
	instances.Instance
	base   string
	client *http.Client
	conn   *grpc.ClientConn
	runtimev1.DaprClient
}

// start starts a sidecar and waits until its app could call it.
func start(t *testing.T, id string, g given) *sidecar {
	t.Helper()
	s := begin(t, id, g)
	s.waitFor("/v1.0/healthz/outbound")
	return s
}

// begin starts a sidecar and waits until its ports are open. At the end of the
// test it stops the sidecar.
func begin(t *testing.T, id string, g given) *sidecar {
	t.Helper()
	return launch(t, id, g).meet()
}

// launch starts a sidecar and does not wait.
func launch(t *testing.T, id string, g given) *sidecar {
	t.Helper()
	if g.home == "" {
		g.home = t.TempDir()
	}
	s := &sidecar{id: id, home: g.home}
	args := []string{
		"--app-id", id, "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0",
		"--dapr-listen-addresses", "127.0.0.1", "--dapr-internal-grpc-listen-address", "127.0.0.1", "--metrics-listen-address", "127.0.0.1",
		"--dapr-graceful-shutdown-seconds", "40",
	}
	if g.resources != "" {
		s.resources = t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(s.resources, "resources.yaml"), []byte(g.resources), 0o600))
		args = append(args, "--resources-path", s.resources)
	}
	if g.config != "" {
		s.config = filepath.Join(t.TempDir(), "config.yaml")
		require.NoError(t, os.WriteFile(s.config, []byte(g.config), 0o600))
		args = append(args, "--config", s.config)
	}
	// Otherwise tests that run at the same time would find each other's apps.
	env := append([]string{"DAPR_SAME_USER_ONLY=true"}, g.env...)
	if g.program == nil {
		g.program = daprdFor(g.resources)
	}
	s.process = g.program.spawn(t, g.home, append(args, g.args...), env)
	return s
}

// meet waits until the ports of the sidecar are open.
func (s *sidecar) meet() *sidecar {
	s.t.Helper()
	eventually(s.t, "daprd does not register", func() bool {
		if !s.running() {
			s.t.Fatal("daprd ended")
		}
		i, found := registered(s.t, s.home, s.cmd.Process.Pid)
		s.Instance = i
		return found
	})
	s.connect()
	s.t.Cleanup(func() {
		if s.running() {
			s.stop()
		}
	})
	return s
}

// registered returns the entry of the process in the registry.
func registered(t *testing.T, home string, pid int) (instances.Instance, bool) {
	t.Helper()
	list, err := instances.List(registry(home))
	require.NoError(t, err)
	i := slices.IndexFunc(list, func(i instances.Instance) bool { return i.PID == pid })
	if i < 0 {
		return instances.Instance{}, false
	}
	return list[i], true
}

func registry(home string) string { return instances.Folder(filepath.Join(home, ".dapr")) }

// connect creates the clients for the HTTP and gRPC APIs, on ports or on
// sockets.
func (s *sidecar) connect() {
	s.t.Helper()
	transport := &http.Transport{}
	s.base = fmt.Sprintf("http://127.0.0.1:%d", s.HTTPPort)
	target := fmt.Sprintf("127.0.0.1:%d", s.GRPCPort)
	if s.SocketDir != "" {
		s.base = "http://sidecar"
		path := filepath.Join(s.SocketDir, "dapr-"+s.id+"-http.socket")
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		}
		target = "unix://" + filepath.Join(s.SocketDir, "dapr-"+s.id+"-grpc.socket")
	}
	s.client = &http.Client{Transport: transport}
	var err error
	s.conn, err = grpc.NewClient(target, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(s.t, err)
	s.DaprClient = runtimev1.NewDaprClient(s.conn)
	s.t.Cleanup(func() {
		s.client.CloseIdleConnections()
		_ = s.conn.Close()
	})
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

func (s *sidecar) try(method, path, body string, headers ...string) (answer, error) {
	return request(s.client, method, s.base+path, body, headers...)
}

func request(client *http.Client, method, url, body string, headers ...string) (answer, error) {
	var reader io.Reader
	if body != "" {
		reader = strings.NewReader(body)
	}
	req, err := http.NewRequest(method, url, reader)
	if err != nil {
		return answer{}, err
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	res, err := client.Do(req)
	if err != nil {
		return answer{}, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	return answer{res.StatusCode, res.Header, string(data)}, err
}

// waitFor waits until a request for the path succeeds.
func (s *sidecar) waitFor(path string) {
	s.t.Helper()
	eventually(s.t, path+" does not become ready", func() bool {
		if !s.running() {
			s.t.Fatal("daprd ended")
		}
		a, err := s.try(http.MethodGet, path, "")
		return err == nil && a.status == http.StatusNoContent
	})
}

// stop ends the sidecar gracefully.
func (s *sidecar) stop() {
	s.t.Helper()
	s.signal(syscall.SIGTERM)
	require.Zero(s.t, s.wait(), "exit code")
	s.leftNothing()
}

// leftNothing checks that the ended sidecar has left no entry in the registry
// and no socket.
func (s *sidecar) leftNothing() {
	s.t.Helper()
	require.False(s.t, s.running())
	entries, err := os.ReadDir(registry(s.home))
	require.True(s.t, err == nil || errors.Is(err, os.ErrNotExist), err)
	mark := fmt.Sprintf("@%d.", s.cmd.Process.Pid)
	for _, e := range entries {
		require.NotContains(s.t, e.Name(), mark, "left in the registry")
	}
	if s.SocketDir != "" {
		left, err := os.ReadDir(s.SocketDir)
		require.NoError(s.t, err)
		require.Empty(s.t, left)
	}
}

// open reports whether a program listens on the port.
func open(port int) bool {
	conn, err := net.DialTimeout("tcp", fmt.Sprintf("127.0.0.1:%d", port), time.Second)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func portOf(address string) string { return address[strings.LastIndex(address, ":")+1:] }

// store returns the YAML of a component that keeps state in memory.
func store(name string, metadata ...string) string {
	return component(name, "state.in-memory", metadata...)
}

// component returns the YAML of a component. Each metadata item has the form
// "name=value".
func component(name, typ string, metadata ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata:\n  name: %s\nspec:\n  type: %s\n  version: v1\n", name, typ)
	if len(metadata) > 0 {
		b.WriteString("  metadata:\n")
	}
	for _, m := range metadata {
		k, v, _ := strings.Cut(m, "=")
		fmt.Fprintf(&b, "  - name: %s\n    value: %q\n", k, v)
	}
	return b.String()
}

// configuration returns the YAML of a Configuration with the spec, which must
// be indented.
func configuration(spec string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata:\n  name: test\nspec:\n" + spec
}
