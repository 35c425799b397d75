//go:build unix

package lint_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/embed/embedtest"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/lint"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
)

// checkValues lints one component with the scripts as the programs inside the CLI, and requires that this leaves no file.
func checkValues(t *testing.T, spec string, scripts map[string]string) (*lint.Result, error) {
	t.Helper()
	file, empty := filepath.Join(t.TempDir(), "c.yaml"), t.TempDir()
	require.NoError(t, os.WriteFile(file, []byte("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: c}\nspec: "+spec), 0o600))
	t.Setenv("TMPDIR", empty)
	result, err := lint.Check(nil, []string{file}, "")
	require.NoError(t, err)
	for name, script := range scripts {
		scripts[name] = "#!/bin/sh\n" + script
	}
	err = lint.AddRejectedValues(t.Context(), result, layout.Layout{Root: filepath.Join(empty, ".dapr")}, install.Source{Payload: embedtest.Payload(t, "1.0.0", scripts)})
	left, _ := os.ReadDir(empty)
	require.Empty(t, left)
	return result, err
}

func TestTheProgramInsideTheCLIChecksWithoutBeingInstalled(t *testing.T) {
	for spec, want := range map[string]string{
		"{type: state.in-memory}":                                     "common",
		"{type: state.etcd, metadata: [{name: endpoints, value: h}]}": "all",
		"{type: state.redis}":                                         "state.redis needs redisHost", // and no second error
	} {
		result, err := checkValues(t, spec, map[string]string{"daprd": `echo a log line; echo '["common"]'`, "daprd-all": `echo '["all"]'`})
		require.NoError(t, err)
		require.Len(t, result.Mistakes, 1)
		require.Equal(t, want, result.Mistakes[0].Message)
	}
}

func TestAFailureOfTheProgramIsReported(t *testing.T) {
	for script, want := range map[string]string{
		"echo unknown flag >&2; exit 2": "run daprd: unknown flag",
		"exit 3":                        "run daprd: exit status 3",
		"echo []":                       "0 responses to 1 requests",
		"echo what":                     "read the response of daprd",
	} {
		_, err := checkValues(t, "{type: state.in-memory}", map[string]string{"daprd": script})
		require.ErrorContains(t, err, "the values of settings were not checked: ")
		require.ErrorContains(t, err, want)
	}
}

func TestOnlyAnInstalledProgramThatIsCurrentIsUsed(t *testing.T) {
	// A script reports the path that it runs from.
	sourceOf := func(build string) install.Source {
		script := "#!/bin/sh\n# " + build + "\necho \"[\\\"$0\\\"]\""
		return install.Source{Version: "1.0.0", Payload: embedtest.Payload(t, "1.0.0", map[string]string{"daprd": script})}
	}
	l := layout.Layout{Root: filepath.Join(t.TempDir(), ".dapr")}
	_, err := install.Init(t.Context(), l, sourceOf("a"), install.InitOptions{Slim: true})
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "c.yaml")
	require.NoError(t, os.WriteFile(file, []byte("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: c}\nspec: {type: state.in-memory}"), 0o600))
	programOf := func(source install.Source) string {
		result, err := lint.Check(nil, []string{file}, "")
		require.NoError(t, err)
		require.NoError(t, lint.AddRejectedValues(t.Context(), result, l, source))
		require.Len(t, result.Mistakes, 1)
		return result.Mistakes[0].Message
	}

	require.Equal(t, l.Daprd(), programOf(sourceOf("a")))
	require.NotEqual(t, l.Daprd(), programOf(sourceOf("b")))
	require.NoError(t, os.Chmod(l.Daprd(), 0o777))
	require.NotEqual(t, l.Daprd(), programOf(sourceOf("a")))
}
