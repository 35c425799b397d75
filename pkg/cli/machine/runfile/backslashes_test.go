package runfile_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

func TestPathsWithBackslashesWorkEverywhere(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "src", "orders"), 0o755))
	text := `{version: 1, apps: [{appDirPath: '.\src\orders\', resourcesPaths: ['..\..\src']}]}`
	require.NoError(t, os.WriteFile(filepath.Join(dir, runfile.Name), []byte(text), 0o600))
	file, err := runfile.Source{Path: dir}.Read(nil)
	require.NoError(t, err)
	require.Equal(t, "orders", file.Apps[0].AppID)
	require.Equal(t, []string{filepath.Join(dir, "src")}, file.Apps[0].ResourcesPaths)
}
