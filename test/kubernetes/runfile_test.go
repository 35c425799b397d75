//go:build kubernetes

package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// runFileSteps run two apps from one file, and stop them with Ctrl-C and with "dapr stop". They need
// an installation with --dev.
func runFileSteps(t *testing.T) []step {
	t.Helper()
	file := writeRunFile(t, "localhost/hello-python:1")
	return []step{
		{name: "Ctrl-C stops the apps of a run file", do: func(t *testing.T, c cluster) { ctrlC(t, c, file) }},
		{name: "dapr stop stops them", do: func(t *testing.T, c cluster) { anotherTerminal(t, c, file) }},
		{name: "no app remains when one cannot start", do: oneCannotStart},
	}
}

// writeRunFile writes a run file with both apps and returns its path.
func writeRunFile(t *testing.T, python string) string {
	t.Helper()
	dir := t.TempDir()
	for _, app := range []string{"node", "python"} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, app), 0o755))
	}
	file := filepath.Join(dir, "dapr.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`version: 1
common:
  env: {GREETING: hello}
apps:
  - appID: nodeapp
    appDirPath: ./node
    appPort: 3000
    command: ["node", "app.js"]
    containerImage: localhost/hello-node:1
    containerImagePullPolicy: Never
    createService: true
  - appID: pythonapp
    appDirPath: ./python
    containerImage: `+python+`
    containerImagePullPolicy: Never
    env: {INTERVAL: 0.2}
`), 0o600))
	return file
}

// startRun starts "dapr run" with a file. ended receives the result of the command.
func (c cluster) startRun(t *testing.T, file string, flags ...string) (screen *background, interrupt func(), ended <-chan error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	screen = &background{}
	cmd := exec.CommandContext(ctx, c.cli, append([]string{"run", "-k", "-f", file}, flags...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = c.env, screen, screen
	require.NoError(t, cmd.Start())
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	return screen, func() { require.NoError(t, cmd.Process.Signal(os.Interrupt)) }, done
}

// waitRunning waits until the output shows that both apps work together.
func (screen *background) waitRunning(t *testing.T, ended <-chan error) {
	t.Helper()
	for _, text := range []string{
		"You're up and running!", "== APP - nodeapp == Successfully persisted state.\n", "== APP - pythonapp == Sent order ",
	} {
		eventually.NoError(t, 2*time.Minute, func() error {
			select {
			case err := <-ended:
				require.Fail(t, "it has ended", "%v\n%s", err, screen.text())
			default:
			}
			return screen.says(text)
		})
	}
}

// waitStopped waits until the command has ended, and checks that no app remains.
func (c cluster) waitStopped(t *testing.T, screen *background, ended <-chan error) {
	t.Helper()
	select {
	case err := <-ended:
		t.Log(screen.text())
		require.NoError(t, err)
	case <-time.After(time.Minute):
		require.Fail(t, "it has not ended", screen.text())
	}
	c.noApps(t)
}

func (c cluster) noApps(t *testing.T) {
	t.Helper()
	eventually.NoError(t, time.Minute, func() error {
		out := c.kubectl(t, "get", "deployments,pods,services", "-l", "app in (nodeapp, pythonapp)", "-o", "name")
		if out != "" {
			return fmt.Errorf("left: %s", out)
		}
		return nil
	})
}

func ctrlC(t *testing.T, c cluster, file string) {
	screen, interrupt, ended := c.startRun(t, file)
	screen.waitRunning(t, ended)
	list := c.dapr(t, "list", "-k")
	require.Regexp(t, `default\s+nodeapp\s+3000\s`, list)
	require.Regexp(t, `default\s+pythonapp\s`, list)
	require.Equal(t, "hello 0.2", c.kubectl(t, "get", "deployment", "pythonapp", "-o", "jsonpath={.spec.template.spec.containers[0].env[*].value}"))
	require.Equal(t, "appconfig", c.kubectl(t, "get", "deployment", "nodeapp", "-o", `jsonpath={.spec.template.metadata.annotations.dapr\.io/config}`))
	require.Equal(t, "80 3000", c.kubectl(t, "get", "service", "nodeapp", "-o", "jsonpath={.spec.ports[0].port} {.spec.ports[0].targetPort}"))
	interrupt()
	c.waitStopped(t, screen, ended)
}

func anotherTerminal(t *testing.T, c cluster, file string) {
	screen, _, ended := c.startRun(t, file)
	screen.waitRunning(t, ended)
	out := c.dapr(t, "stop", "-k", "-f", file)
	require.Contains(t, out, "app stopped successfully: nodeapp")
	require.Contains(t, out, "app stopped successfully: pythonapp")
	c.waitStopped(t, screen, ended)
	require.Contains(t, c.dapr(t, "stop", "-k", "-f", file), "nodeapp: not found in the cluster")
}

func oneCannotStart(t *testing.T, c cluster) {
	out := c.daprFails(t, "run", "-k", "-f", writeRunFile(t, "localhost/no-such-image:1"))
	require.Regexp(t, `start the app pythonapp: pod \S+: the image localhost/no-such-image:1 is not on the node`, out)
	c.noApps(t)

	file := writeRunFile(t, `""`)
	require.Contains(t, c.daprFails(t, "run", "-k", "-f", file), "run file "+file+": apps[1].containerImage is missing")
	c.noApps(t)
}
