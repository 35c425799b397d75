//go:build linux

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestPatterns runs the tests of samples/patterns against its app in each language. It belongs to the first tier.
func TestPatterns(t *testing.T) {
	t.Parallel()
	p := newPage(t, filepath.Join(root, "samples", "patterns", "README.md"))
	p.dir = filepath.Join(p.home, "dapr", "samples", "patterns")
	// A developer may have installed the sample's own packages, which the copy would then use.
	require.NoError(t, os.RemoveAll(filepath.Join(p.dir, "typescript", "node_modules")))
	p.addSDKs(t)
	tsc, err := filepath.Abs(filepath.Join(root, "test", "dashboard", "node_modules", "typescript7", "bin", "tsc"))
	require.NoError(t, err)
	require.FileExists(t, tsc, "run make deps")
	sh := func(t *testing.T, script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-c", script, "sh", tsc)
		cmd.Dir, cmd.Env = p.dir, p.env
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	sh(t, `"$1" --project typescript --noCheck --noResolve --lib es5`) // "make lint" checks the types, which takes seconds
	for _, language := range []string{"python", "typescript"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			// pytest would report a fault that never hit as a warning, between "passed" and "in".
			require.Regexp(t, `(?m)^\d+ passed in `, sh(t, "dapr test -f "+language+" -- python3 -m pytest -q tests"))
		})
	}
}
