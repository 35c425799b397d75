package dotnet

import (
	"fmt"
	"net/http"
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

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// buildTimeout is how long a test waits for an app that "dotnet run" must build first.
const buildTimeout = 4 * time.Minute

var built = sync.OnceValues(func() (string, error) {
	return programs.BuildWithLaunchers("../..", "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane")
})

// machine is a home directory after "dapr init", with a copy of the project that has never been built.
type machine struct {
	bin, home, project string
	env                []string
	// profileURL is where the project's launch profile makes the app listen, at profilePort.
	profileURL, profilePort string
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	bin, err := built()
	require.NoError(t, err)
	sdk, err := filepath.Abs("../../.cache/dotnet/lib/dotnet")
	require.NoError(t, err)
	require.DirExists(t, sdk, "run .ci/deps dotnet")

	m := &machine{bin: bin, home: t.TempDir(), project: t.TempDir(), profilePort: strconv.Itoa(servers.FreePortNumber(t))}
	m.profileURL = "http://127.0.0.1:" + m.profilePort
	m.env = []string{
		"HOME=" + m.home, "PATH=" + sdk + ":" + os.Getenv("PATH"), "DOTNET_ROOT=" + sdk, "DOTNET_NOLOGO=1", "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1",
		"DOTNET_CLI_TELEMETRY_OPTOUT=1", "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=1", "DOTNET_GENERATE_ASPNET_CERTIFICATE=false", "MSBUILDDISABLENODEREUSE=1",
	}
	require.NoError(t, os.CopyFS(m.project, os.DirFS("shop")))
	edit(t, filepath.Join(m.project, "Properties", "launchSettings.json"), "http://127.0.0.1:0", m.profileURL)
	m.dapr(t, 0, "init")
	t.Cleanup(func() { m.dapr(t, 0, "uninstall") }) // ends the local service
	// Machines run in parallel, and the first to open the default port would get the spans of all.
	edit(t, filepath.Join(m.home, ".dapr", "config.yaml"), "localhost:9411", fmt.Sprint("localhost:", servers.FreePortNumber(t)))
	return m
}

// edit replaces a text in a file.
func edit(t *testing.T, path, old, replacement string) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(text), old)
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(text), old, replacement, 1)), 0o600))
}

func (m *machine) command(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(m.bin, "dapr"), args...)
	cmd.Dir = m.project
	cmd.Env = slices.Clone(m.env)
	return cmd
}

// dapr runs a command that must end with an exit code, and returns its output.
func (m *machine) dapr(t *testing.T, code int, args ...string) string {
	t.Helper()
	cmd := m.command(args...)
	out, err := cmd.CombinedOutput()
	require.Equal(t, code, cmd.ProcessState.ExitCode(), "dapr %v: %v\n%s", args, err, out)
	return string(out)
}

// awaitOutput repeats a command until its output has a text, whatever its exit code is.
func (m *machine) awaitOutput(t *testing.T, text string, args ...string) (output string) {
	t.Helper()
	eventually.NoError(t, 2*eventually.Limit, func() error {
		out, _ := m.command(args...).CombinedOutput()
		output = string(out)
		if !strings.Contains(output, text) {
			return fmt.Errorf("dapr %v does not print %q:\n%s", args, text, out)
		}
		return nil
	})
	return output
}

// run is a process of "dapr run".
type run struct {
	*rig.Process
	// api is the URL of the sidecar's HTTP API, with its version.
	api string
}

// run starts "dapr run", and waits until the sidecar is healthy.
func (m *machine) run(t *testing.T, appID string, args ...string) *run {
	t.Helper()
	port := strconv.Itoa(servers.FreePortNumber(t))
	cmd := m.command(slices.Concat([]string{"run", "--app-id", appID, "--dapr-http-port", port}, args)...)
	r := &run{rig.Run(t, cmd), "http://127.0.0.1:" + port + "/v1.0/"}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		<-r.Exited
	})
	eventually.Within(t, buildTimeout, func() bool {
		require.True(t, r.Running())
		return request(http.MethodGet, r.api+"healthz", "").Status == http.StatusNoContent
	}, "the sidecar of %s is healthy", appID)
	return r
}

// runShop builds and starts the app at the port of its launch profile.
func (m *machine) runShop(t *testing.T, flags ...string) *run {
	t.Helper()
	return m.run(t, "shop", slices.Concat(flags, []string{"--app-port", m.profilePort, "--", "dotnet", "run"})...)
}

// awaitLine returns the first line of the app's or the sidecar's output that has a text.
func (r *run) awaitLine(t *testing.T, text string) string {
	t.Helper()
	eventually.True(t, func() bool { return r.Lines(text) != nil }, "the output has %q", text)
	return r.Lines(text)[0]
}

// request returns the status 0 and the error if there is no response.
func request(method, url, body string) rig.Answer {
	response, err := rig.Request(&http.Client{Timeout: 2 * eventually.Limit}, method, url, body, "Content-Type: application/json")
	if err != nil {
		return rig.Answer{Body: err.Error()}
	}
	return response
}
