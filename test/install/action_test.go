//go:build linux

package install

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// job runs the setup action as a runner of GitHub does.
type job struct {
	*user
	url    string // of the releases
	action string // a copy of the action's directory
	temp   string
}

func newJob(t *testing.T, m *mirror, system string) *job {
	t.Helper()
	j := &job{user: newUser(t, m, "curl", "sha256sum", "openssl", "bash", "sh"), url: m.url, action: t.TempDir(), temp: filepath.Join(t.TempDir(), "a b")}
	require.NoError(t, os.CopyFS(j.action, os.DirFS(filepath.Dir(script))))
	require.NoError(t, os.RemoveAll(filepath.Join(j.action, "release.pub"))) // the mirror's releases have other keys
	require.NoError(t, os.Mkdir(j.temp, 0o755))
	j.env = []string{"DAPR_INSTALL_BASE_URL=" + m.url + "/not-the-input", "RUNNER_OS=" + system, "RUNNER_TEMP=" + j.temp, "GITHUB_ACTION_PATH=" + j.action}
	for _, name := range []string{"GITHUB_PATH", "GITHUB_OUTPUT", "DAPR_CALLS"} {
		require.NoError(t, os.WriteFile(filepath.Join(j.temp, name), nil, 0o644))
		j.env = append(j.env, name+"="+filepath.Join(j.temp, name))
	}
	if system == "Windows" {
		j.addPowerShell(t, filepath.Join(j.action, "install.ps1"))
	}
	return j
}

// run runs the step in action.yml and returns its output.
func (j *job) run(t *testing.T, with map[string]string) (string, error) {
	t.Helper()
	var action struct {
		Inputs map[string]struct{ Default string }
		Runs   struct {
			Steps []struct {
				Run string
				Env map[string]string
			}
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(readFile(t, filepath.Join(j.action, "action.yml"))), &action))
	require.Len(t, action.Runs.Steps, 1)
	step := action.Runs.Steps[0]
	require.NotContains(t, step.Run, "${{", "the runner would paste text into the script")

	cmd := j.command(t, filepath.Join(j.path, "bash"), "--noprofile", "--norc", "-eo", "pipefail", "-c", step.Run)
	cmd.Dir = j.temp
	for variable, expression := range step.Env {
		name := regexp.MustCompile(`^\$\{\{ inputs\.(\S+) }}$`).ReplaceAllString(expression, "$1")
		require.Contains(t, action.Inputs, name)
		value, given := with[name]
		switch {
		case name == "base-url":
			value = j.url
		case !given:
			value = action.Inputs[name].Default
		}
		cmd.Env = append(cmd.Env, variable+"="+value)
	}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	return string(out), err
}

// file returns the content of the file that a variable names.
func (j *job) file(t *testing.T, variable string) string {
	t.Helper()
	return readFile(t, filepath.Join(j.temp, variable))
}

func TestAction(t *testing.T) {
	t.Parallel()
	m, maintainer := newMirrorForAll(t), newSigner(t)
	maintainer.sign(t, m)
	for system, program := range map[string]string{"Linux": "dapr", "Windows": "dapr.exe"} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			j := newJob(t, m, system)
			require.NoError(t, os.WriteFile(filepath.Join(j.action, "release.pub"), []byte(maintainer.pem), 0o644))
			out, err := j.run(t, map[string]string{"public-key": newSigner(t).pem})
			require.Error(t, err)
			assert.Contains(t, out, "rong signature")
			assert.Empty(t, j.file(t, "GITHUB_PATH")+j.file(t, "DAPR_CALLS"))

			_, err = j.run(t, nil)
			require.NoError(t, err)
			directory := filepath.Join(j.temp, "dapr-bin")
			assert.Equal(t, directory+"\n", j.file(t, "GITHUB_PATH"))
			assert.Equal(t, []string{program}, list(t, directory))
			assert.Equal(t, "version=1.2.3\n", j.file(t, "GITHUB_OUTPUT"))
			assert.Contains(t, j.file(t, "DAPR_CALLS"), "\ninit\n")
		})
	}
}

func TestActionInputs(t *testing.T) {
	t.Parallel()
	j := newJob(t, newMirrorForAll(t), "Linux")
	for _, version := range []string{`$(echo >ran)`, `1"; echo >ran; "`, "1.2.3\nname=value", "file://" + j.temp} {
		out, err := j.run(t, map[string]string{"version": version})
		require.Error(t, err)
		assert.Contains(t, out, "is not a version such as 1.2.3")
	}
	assert.NoFileExists(t, filepath.Join(j.temp, "ran"))

	out, err := j.run(t, map[string]string{"init": "no"})
	require.Error(t, err)
	assert.Contains(t, out, `the input "init" must be true or false`)

	_, err = j.run(t, map[string]string{"version": "v1.2.2"})
	require.NoError(t, err)
	_, err = j.run(t, map[string]string{"init": "false"})
	require.NoError(t, err)
	assert.Equal(t, "version=1.2.2\nversion=1.2.3\n", j.file(t, "GITHUB_OUTPUT"))
	assert.Equal(t, "version\nversion\n", j.file(t, "DAPR_CALLS"))
}
