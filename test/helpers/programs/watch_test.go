//go:build race

package programs

import (
	"debug/buildinfo"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder keeps the errors of a test instead of failing it.
type recorder struct {
	testing.TB
	errors string
}

func (r *recorder) Errorf(format string, args ...any) { r.errors += fmt.Sprintf(format, args...) }

func TestRaceOfKilledProgramFailsTheTest(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, compile(".", dir, true, []string{"./testdata/racy"}))
	var r recorder
	t.Run("a name with, separators", func(t *testing.T) {
		r.TB = t
		cmd := exec.Command(filepath.Join(dir, "racy"))
		cmd.Env = []string{WatchRaces(&r)}
		require.Error(t, cmd.Run())
	})
	require.Contains(t, r.errors, "DATA RACE")
	require.Contains(t, r.errors, "racy/main.go")
}

func TestServersHaveTheDetector(t *testing.T) {
	dir, err := Build("../../..", "./cmd/daprd", "./cmd/controlplane")
	require.NoError(t, err)
	for _, name := range []string{"daprd", "controlplane"} {
		info, err := buildinfo.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Contains(t, info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}, name)
	}
}
