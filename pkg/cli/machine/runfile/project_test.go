package runfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// readBeside reads a run file with one app in the directory app, beside other files.
func readBeside(t *testing.T, top string, files map[string]string) (*File, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("app", 0o700))
	require.NoError(t, os.WriteFile(Name, []byte("version: 1\napps: [{appDirPath: app}]\n"+top), 0o600))
	for path, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	return Source{Path: "."}.Read(nil)
}

func TestOnlyAnIsolatedFileIsAProject(t *testing.T) {
	file, err := readBeside(t, "name: shop", nil)
	require.NoError(t, err)
	assert.Empty(t, file.ProjectDir)
	assert.Equal(t, file.Apps[0].Dir, file.Apps[0].ComponentDir())

	file, err = readBeside(t, "isolated: true", nil)
	require.NoError(t, err)
	assert.Equal(t, filepath.Dir(file.Path), file.ProjectDir)
	assert.Equal(t, file.ProjectDir, file.Apps[0].ComponentDir())
	assert.Empty(t, file.Apps[0].Env, "a cluster gets no variable")

	_, err = readBeside(t, "isolated: true\ncommon: {env: {NAMESPACE: north}}", nil)
	require.ErrorContains(t, err, "common.env.NAMESPACE: an isolated project has its own namespace")
}

func TestResourcesThatNoAppLoads(t *testing.T) {
	const (
		store  = "{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: a}, spec: {type: state.in-memory, version: v1}}"
		config = "{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: a}, spec: {}}"
	)
	for _, c := range []struct {
		top   string
		files map[string]string
		want  string
	}{
		{"", map[string]string{"resources/a.yaml": store, "resources/b.yaml": store}, `no app loads resources/a.yaml: write "resourcesPaths: [resources, `},
		{"", map[string]string{"components/a.yml": store}, "no app loads components/a.yml"},
		{"", map[string]string{"a.yaml": store}, "no app loads a.yaml: move it"},
		{"", map[string]string{"config.yaml": config}, "no app loads config.yaml: name it in configFilePath"},
		{"common: {resourcesPaths: [./resources/], configFilePath: c.yaml}", map[string]string{"resources/a.yaml": store, "c.yaml": config}, ""},
		{"common: {resourcesPaths: [.]}", map[string]string{"a.yaml": store}, ""},
		{"", map[string]string{"resources/application.yaml": "server: {port: [", "compose.yaml": "services: {}"}, ""},
		{"", map[string]string{"a.yaml": strings.Replace(store, "name: a", "name: a, namespace: production", 1)}, ""},
		{"", map[string]string{"resources/a.yaml": store, "other.yaml": "apps: [{appDirPath: ., resourcesPaths: [resources]}]"}, ""},
	} {
		file, err := readBeside(t, c.top, c.files)
		require.NoError(t, err)
		if c.want == "" {
			assert.Empty(t, file.Warnings, "%v", c.files)
		} else if assert.Len(t, file.Warnings, 1, c.want) {
			assert.Contains(t, file.Warnings[0].Message, c.want)
		}
	}
}

func TestAReferenceInEnvGetsAWarning(t *testing.T) {
	for value, warns := range map[string]bool{"${TOKEN}": true, "a${B:-c}d": true, "$TOKEN": true, "pa$Sword": false, "${": false, "$5": false} {
		file, err := readBeside(t, "common: {env: {KEY: '"+value+"'}}", nil)
		require.NoError(t, err)
		assert.Equal(t, []string{"KEY=" + value}, file.Apps[0].Env)
		require.Equal(t, warns, len(file.Warnings) == 1, value)
		if warns {
			assert.Contains(t, file.Warnings[0].Error(), "common.env.KEY: env does not expand variables")
			assert.NotContains(t, file.Warnings[0].Error(), value)
		}
	}
	file, err := readApps(t, "{DIR, env: {KEY: '${TOKEN}'}}")
	require.NoError(t, err)
	assert.Len(t, file.Warnings, 1)

	file, err = readBeside(t, "common: {envFile: a.env}", map[string]string{"a.env": "KEY='${TOKEN}'"})
	require.NoError(t, err)
	assert.Empty(t, file.Warnings, "quotes in an envFile ask for the text")
}
