package lookpath

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func install(t *testing.T, dir string) (path string) {
	t.Helper()
	path = filepath.Join(dir, "serve")
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(path, nil, 0o700))
	return path
}

func pathVariable(entries ...string) string {
	return "PATH=" + strings.Join(entries, string(os.PathListSeparator))
}

func TestTheCommandsOwnPathComesFirst(t *testing.T) {
	app, system := t.TempDir(), t.TempDir()
	venv := filepath.Join(app, "venv")
	inApp, inVenv, inSystem := install(t, app), install(t, venv), install(t, system)
	t.Setenv("PATH", system)
	for name, tt := range map[string]struct {
		env      []string
		want     string
		fallback bool
	}{
		"no PATH":         {nil, inSystem, false},
		"inherited":       {[]string{pathVariable(system)}, inSystem, false},
		"overridden":      {[]string{pathVariable(system), pathVariable(venv, system)}, inVenv, false},
		"relative":        {[]string{pathVariable("missing", "venv", system)}, inVenv, false},
		"dot":             {[]string{pathVariable(".")}, inApp, false},
		"empty entry":     {[]string{pathVariable("", system)}, inSystem, false},
		"not in its PATH": {[]string{pathVariable("missing")}, inSystem, true},
	} {
		t.Run(name, func(t *testing.T) {
			path, fallback, err := Find(app, tt.env, "serve")
			require.NoError(t, err)
			require.Equal(t, tt.want, path)
			require.Equal(t, tt.fallback, fallback)
			require.Equal(t, tt.want, Command(app, tt.env, "serve").Path)
		})
	}
	path, _, err := Find(app, []string{pathVariable(venv)}, "./serve")
	require.NoError(t, err)
	require.Equal(t, inApp, path)
	require.ErrorIs(t, Command(app, []string{pathVariable(venv)}, "none").Start(), exec.ErrNotFound)
}

func TestAnInheritedPathDoesNotRunTheCurrentDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	install(t, ".")
	t.Setenv("PATH", ".")
	require.ErrorIs(t, Command("", os.Environ(), "serve").Start(), exec.ErrDot)
}
