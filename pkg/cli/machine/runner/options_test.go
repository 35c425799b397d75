package runner

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

func TestACommandThatIsNotFound(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", ".") // as Windows has it anyway
	program := layout.ExecutableName("app")
	require.NoError(t, os.WriteFile(program, nil, 0o700))
	_, err := exec.LookPath("app")
	require.ErrorIs(t, err, exec.ErrDot)
	require.EqualError(t, notFound("app", err), `the app's command "app" is in the current directory, not in the PATH: use .`+string(filepath.Separator)+"app")

	_, err = exec.LookPath("none")
	require.ErrorContains(t, notFound("none", err), `the app's command "none" was not found`)
}

func TestAnEarlierStepMayCreateTheCommand(t *testing.T) {
	check := func(command string, stage Stage) error {
		o := RunOptions{Dir: t.TempDir(), Command: []string{command}, DependsOn: map[string]Stage{"install": stage}}
		return o.checkCommand()
	}
	require.NoError(t, check(".venv/bin/python", Completed))
	require.ErrorContains(t, check(".venv/bin/python", Healthy), "was not found")
	require.ErrorContains(t, check("nod", Completed), "was not found")
}

// Commands in other directories must find the sockets.
func TestTheDirectoryOfSocketsIsAbsolute(t *testing.T) {
	t.Chdir(t.TempDir())
	here, err := os.Getwd()
	require.NoError(t, err)
	app := t.TempDir()
	for dir, want := range map[string]string{"": here, app: app} {
		o := RunOptions{AppID: "shop", Dir: dir, UnixDomainSocket: "s"}
		require.NoError(t, o.Complete())
		require.Equal(t, filepath.Join(want, "s"), o.UnixDomainSocket)
	}
}

func TestGraceFromTheEnvironment(t *testing.T) {
	for text, want := range map[string]time.Duration{"": 0, "1s": time.Second, "1h": time.Hour} {
		o := RunOptions{AppID: "shop", Env: []string{"DAPR_GRACE_PERIOD=" + text}}
		require.NoError(t, o.Complete())
		require.Equal(t, want, o.Grace)
	}
	for _, text := range []string{"30", "0s", "-1s", "61m"} {
		o := RunOptions{AppID: "shop", Env: []string{"DAPR_GRACE_PERIOD=" + text}}
		require.ErrorContains(t, o.Complete(), `DAPR_GRACE_PERIOD is "`+text+`": use a duration from 1s to 1h`)
	}
}

func TestResolverNeedsAllDrivers(t *testing.T) {
	config := filepath.Join(t.TempDir(), "config.yaml")
	text := "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: config}\nspec: {nameResolution: {component: $RESOLVER}}\n"
	require.NoError(t, os.WriteFile(config, []byte(text), 0o600))
	for name, want := range map[string]bool{"consul": true, "mdns": false} {
		var o RunOptions
		o.Config = config
		o.Env = []string{"RESOLVER=" + name}
		require.Equal(t, want, o.resolverNeedsAll(), name)
	}
}
