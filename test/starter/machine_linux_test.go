package starter

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// buildTimeout is how long a project may take to install its packages and to compile, on a busy machine.
const buildTimeout = 8 * time.Minute

// machine is a directory with the new project my-shop. "dapr init" has never run there.
type machine struct {
	dir string
	env []string
	// These are the commands that "dapr new" has printed.
	runCommand, orderCommand, testCommand string
}

func newMachine(t *testing.T, language string) *machine {
	t.Helper()
	bin, err := programs.BuildWithLaunchers("../..", "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane")
	require.NoError(t, err)
	m := &machine{dir: t.TempDir()}
	dotnet := cached(t, "dotnet/lib/dotnet")
	m.env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "DAPR_") })
	m.env = append(m.env,
		"PATH="+bin+":"+dotnet+":"+os.Getenv("PATH"), "DAPR_RUNTIME_PATH="+m.dir, "DAPR_START_TIMEOUT="+buildTimeout.String(), "DAPR_TEST_TIMEOUT=2m",
		"DOTNET_ROOT="+dotnet, "DOTNET_CLI_HOME="+m.dir, "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1", "DOTNET_CLI_TELEMETRY_OPTOUT=1",
		"DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=1", "DOTNET_GENERATE_ASPNET_CERTIFICATE=false",
		// The package managers use what .ci/deps has downloaded.
		"PIP_NO_INDEX=1", "PYTHONPATH="+cached(t, "python/starter/lib/*/site-packages"),
		"npm_config_offline=true", "npm_config_update_notifier=false", "npm_config_cache="+cached(t, "starter/npm/cache"),
		"GOPROXY=off", "MAVEN_OPTS=-XX:TieredStopAtLevel=1 -Dmaven.repo.local="+cached(t, "starter/maven"),
	)
	m.sh(t, "mkdir .mvn && echo --offline >.mvn/maven.config")

	commands := regexp.MustCompile(`(?m)^    \S.*`).FindAllString(m.sh(t, "dapr new my-shop --language "+language), -1)
	require.Len(t, commands, 3)
	m.runCommand, m.orderCommand, m.testCommand = commands[0], commands[1], commands[2]
	t.Cleanup(func() { m.sh(t, "dapr uninstall") }) // ends the local service
	// Whoever has the default port would get the spans of this test.
	m.sh(t, "sed -i s/:9411/:"+servers.FreePort(t)+"/ my-shop/config.yaml")
	return m
}

// cached returns the absolute path in .cache that matches a pattern.
func cached(t *testing.T, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob("../../.cache/" + pattern)
	require.NoError(t, err)
	require.Len(t, paths, 1, "run .ci/deps starter")
	path, err := filepath.Abs(paths[0])
	require.NoError(t, err)
	return path
}

func (m *machine) command(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = m.dir
	cmd.Env = slices.Clone(m.env)
	return cmd
}

// sh runs a command line that must succeed, and returns its output.
func (m *machine) sh(t *testing.T, line string) string {
	t.Helper()
	out, err := m.command(line).CombinedOutput()
	require.NoError(t, err, "%s\n%s", line, out)
	return string(out)
}

// start runs the apps until the test ends, and returns when both are ready.
func (m *machine) start(t *testing.T) *rig.Process {
	t.Helper()
	run := rig.Run(t, m.command("exec "+m.runCommand))
	t.Cleanup(func() {
		_ = run.Cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		<-run.Exited
	})
	eventually.Within(t, buildTimeout, func() bool {
		require.True(t, run.Running())
		return run.Lines("up and running") != nil
	}, "the apps are ready")
	return run
}
