//go:build linux

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/roadtest"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// TestRoad in test/kubernetes also runs the commands. This test needs no cluster to notice that a template has changed.
func TestTheFilesOfTheRoadFitANewProject(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	p := newPageFor(t, nil)
	run := func(command string) string {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", command)
		cmd.Dir = p.home
		cmd.Env = p.env
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s\n%s", command, out)
		return string(out)
	}
	steps := roadtest.Steps(t, root)
	run(steps[0].Command)
	for _, s := range steps {
		if s.File != "" {
			s.Edit(t, filepath.Join(p.home, "shop"))
		}
	}
	assert.Contains(t, run("cd shop && dapr lint --strict"), "No mistakes")
	run("python3 -m py_compile shop/*.py && dapr deploy -f shop -e production --export chart")
}

func TestTheRoadShowsTheWholeProductionSample(t *testing.T) {
	for _, s := range roadtest.Steps(t, root) {
		name, err := filepath.Rel("environments/production", s.File)
		if err != nil || !filepath.IsLocal(name) || s.IsDiff {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, "samples", "production", name))
		require.NoError(t, err)
		assert.Equal(t, string(text), s.Text)
	}
}
