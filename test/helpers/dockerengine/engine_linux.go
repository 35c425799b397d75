package dockerengine

import (
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/baseimages"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

//go:embed engine.sh
var script string

const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Engine is a running Docker engine. It has no images at first.
type Engine struct {
	// root is the repository, and dir has all files of the engine and its clients.
	root, dir string

	// pid is the process that holds the namespaces. It ends when power is closed, and then exited is closed.
	pid    int
	power  io.Closer
	exited chan struct{}
}

// Start starts an engine, and removes it with its containers, images and volumes when the test ends. The root is the path
// to the root of the repository. Start skips the test for another user than root.
func Start(tb testing.TB, root string) *Engine {
	tb.Helper()
	if os.Geteuid() != 0 {
		tb.Skip("only root can start a Docker engine")
	}
	root, err := filepath.Abs(root)
	must(tb, err)
	compose := filepath.Join(root, ".cache/bin/docker-compose")
	if _, err := os.Stat(compose); err != nil {
		tb.Fatalf("%v: run .ci/deps docker", err)
	}
	dir, err := os.MkdirTemp("", "docker") //nolint:usetesting // the path of a socket must be short
	must(tb, err)
	tb.Cleanup(func() { must(tb, os.RemoveAll(dir)) })

	e := &Engine{root: root, dir: dir}
	plugins := filepath.Join(e.ConfigDir(), "cli-plugins")
	must(tb, os.MkdirAll(plugins, 0o700))
	must(tb, os.Symlink(compose, filepath.Join(plugins, "docker-compose")))
	must(tb, EnableCgroups(root))
	tb.Cleanup(func() { e.powerOff(tb) })
	e.boot(tb)
	return e
}

// Reboot kills the engine and all containers at once, and starts the engine again with its files. The new network has
// none of the registries.
func (e *Engine) Reboot(tb testing.TB) {
	tb.Helper()
	e.powerOff(tb)
	e.boot(tb)
}

func (e *Engine) cgroup() string { return "test-" + filepath.Base(e.dir) }

func (e *Engine) boot(tb testing.TB) {
	tb.Helper()
	log, err := os.Create(filepath.Join(e.dir, "log"))
	must(tb, err)
	defer log.Close()
	cmd := exec.Command("unshare", "--net", "--mount", "--uts", "--ipc", "--pid", "--kill-child", "--mount-proc",
		"bash", "-c", script, "engine.sh", e.dir, e.cgroup())
	cmd.Env = []string{"PATH=" + systemPath}
	cmd.Stdout, cmd.Stderr = log, log
	// The pipe also closes if the test is killed.
	power, err := cmd.StdinPipe()
	must(tb, err)
	must(tb, cmd.Start())
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the log has the reason
		close(exited)
	}()
	e.pid, e.power, e.exited = cmd.Process.Pid, power, exited

	eventually.NoError(tb, 3*eventually.Limit, func() error {
		select {
		case <-exited:
			text, _ := os.ReadFile(log.Name())
			tb.Fatalf("the engine has ended; if a program is missing, run .ci/deps docker\n%s", text)
		default:
		}
		_, err := output(e.client("docker", "version"))
		return err
	})
}

func (e *Engine) powerOff(tb testing.TB) {
	tb.Helper()
	if e.power == nil {
		return
	}
	e.power.Close()
	<-e.exited
	must(tb, host(e.root, "remove-cgroups", e.cgroup()))
}

// EnableCgroups makes the controllers of cgroup v2 available to engines. [Start] does that too, but in a container it
// must see all processes. So a test that runs in a PID namespace of its own calls this function before it enters that.
func EnableCgroups(root string) error { return host(root, "enable-cgroups") }

func host(root string, args ...string) error {
	_, err := output(exec.Command(filepath.Join(root, "test/cluster/host.sh"), args...))
	return err
}

// ConfigDir returns the clients' DOCKER_CONFIG, in which "docker login" writes config.json.
func (e *Engine) ConfigDir() string { return filepath.Join(e.dir, "client") }

// Env returns DOCKER_HOST and DOCKER_CONFIG, as "NAME=value". With them, "docker" and "docker compose" use this engine.
func (e *Engine) Env() []string {
	return []string{"DOCKER_HOST=unix://" + filepath.Join(e.dir, "docker.sock"), "DOCKER_CONFIG=" + e.ConfigDir()}
}

// client returns a command with the test's environment, but without its settings for Docker.
func (e *Engine) client(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "DOCKER_") || strings.HasPrefix(variable, "COMPOSE_")
	})
	cmd.Env = append(cmd.Env, e.Env()...)
	return cmd
}

// Command returns a command that runs in the engine's network, where published ports are on 127.0.0.1. It has
// the test's files and environment, and [Engine.Env]. Its process is the program itself, so signals reach that.
func (e *Engine) Command(program string, args ...string) *exec.Cmd {
	return e.client("nsenter", slices.Concat([]string{"--net=" + e.network(), "--", program}, args)...)
}

// Docker runs a docker command that must succeed, and returns its standard output without surrounding white space.
func (e *Engine) Docker(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := e.TryDocker(args...)
	must(tb, err)
	return out
}

// TryDocker is [Engine.Docker] for a command that may fail. The error has all of its output.
func (e *Engine) TryDocker(args ...string) (string, error) {
	return output(e.client("docker", args...))
}

// Load loads an image archive, and returns the names in it.
func (e *Engine) Load(tb testing.TB, archive string) (names []string) {
	tb.Helper()
	out := e.Docker(tb, "load", "--quiet", "--input", archive)
	for _, match := range regexp.MustCompile(`Loaded image: (\S+)`).FindAllStringSubmatch(out, -1) {
		names = append(names, match[1])
	}
	return names
}

// Provide loads the stand-ins of package baseimages for those of the images that the engine lacks.
func (e *Engine) Provide(tb testing.TB, images ...string) {
	tb.Helper()
	for _, image := range images {
		if _, err := e.TryDocker("image", "inspect", image); err != nil {
			e.Load(tb, baseimages.Archive(tb, e.root, image))
		}
	}
}

// ProvideBases is [Engine.Provide] for the images from which a Dockerfile starts.
func (e *Engine) ProvideBases(tb testing.TB, dockerfile string) {
	tb.Helper()
	text, err := os.ReadFile(dockerfile)
	must(tb, err)
	// An image has a tag, and an earlier stage has none.
	for _, match := range regexp.MustCompile(`(?m)^FROM (\S+:\S+)`).FindAllStringSubmatch(string(text), -1) {
		e.Provide(tb, match[1])
	}
}

func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", cmd, err, stdout, &stderr)
	}
	return strings.TrimSpace(string(stdout)), err
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
