package java

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/javaapp"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// startTimeout is how long a test waits for a JVM on a busy machine.
const startTimeout = 4 * time.Minute

// project is a developer's home directory after "dapr init", with the compiled app and its tests.
type project struct {
	javaapp.Classes
	home string
	env  []string
	// appPort is the port in application.properties. The other two belong to the developer's own sidecar.
	appPort, httpPort, grpcPort string
}

func newProject(t *testing.T) *project {
	t.Helper()
	bin, err := programs.BuildWithLaunchers("../..", "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane")
	require.NoError(t, err)
	p := &project{home: t.TempDir(), appPort: servers.FreePort(t), httpPort: servers.FreePort(t), grpcPort: servers.FreePort(t)}
	p.env = []string{
		"HOME=" + p.home, "PATH=" + bin + ":" + os.Getenv("PATH"), "DAPR_START_TIMEOUT=4m", "DAPR_TEST_TIMEOUT=2m", programs.WatchRaces(t),
		// These take the place of the SDK's default ports, which may belong to a sidecar outside this test.
		"DAPR_HTTP_PORT=" + p.httpPort, "DAPR_GRPC_PORT=" + p.grpcPort,
	}
	p.run(t, 0, "dapr init")
	t.Cleanup(func() { p.run(t, 0, "dapr uninstall") }) // ends the local service
	config, err := os.ReadFile(filepath.Join(p.home, ".dapr", "config.yaml"))
	require.NoError(t, err)
	p.write(t, ".dapr/config.yaml", strings.ReplaceAll(string(config), "localhost:9411", "localhost:"+servers.FreePort(t)))
	p.write(t, "application.properties", "server.address=127.0.0.1\nserver.port="+p.appPort)

	p.run(t, 0, "dapr test init junit src/test/java/shop")
	p.Classes = javaapp.Compile(t, "shop", "tests", filepath.Join(p.home, "src/test/java/shop"))
	return p
}

func (p *project) write(t *testing.T, name, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(p.home, name), []byte(text), 0o600))
}

// command returns the words of a line, followed by more arguments, as a command in the home directory.
func (p *project) command(line string, more ...string) *exec.Cmd {
	cmd := exec.Command("env", append(strings.Fields(line), more...)...) // env searches the project's PATH
	cmd.Dir = p.home
	cmd.Env = slices.Clone(p.env)
	return cmd
}

// run runs a command that must end with an exit code, and returns its output.
func (p *project) run(t *testing.T, code int, line string, more ...string) string {
	t.Helper()
	cmd := p.command(line, more...)
	out, err := cmd.CombinedOutput()
	require.Equal(t, code, cmd.ProcessState.ExitCode(), "%s: %v\n%s", line, err, out)
	return string(out)
}

// start runs "dapr run" until the test ends.
func (p *project) start(t *testing.T, flags string, app ...string) *rig.Process {
	t.Helper()
	r := rig.Run(t, p.command("dapr run "+flags+" --", app...))
	t.Cleanup(func() {
		_ = r.Cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		<-r.Exited
	})
	return r
}

// await repeats a request to the API of the sidecar at a port until it succeeds with a text in its response.
func await(t *testing.T, port, method, path, body, text string) {
	t.Helper()
	eventually.NoError(t, startTimeout, func() error {
		url := "http://127.0.0.1:" + port + "/v1.0/" + path
		response, err := rig.Request(&http.Client{Timeout: startTimeout}, method, url, body, "Content-Type: application/json")
		if err != nil {
			return err
		}
		if response.Status >= http.StatusMultipleChoices || !strings.Contains(response.Body, text) {
			return fmt.Errorf("%s %s returns %d %s, and not %q", method, path, response.Status, response.Body, text)
		}
		return nil
	})
}
