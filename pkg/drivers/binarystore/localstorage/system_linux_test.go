package localstorage

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"
)

func TestPlainFilesAreNotServedBesideASystemDirectory(t *testing.T) {
	root := t.TempDir()
	for _, directory := range []string{"system/inner", "system2"} {
		require.NoError(t, os.MkdirAll(filepath.Join(root, directory), 0o700))
	}
	require.NoError(t, os.Symlink(filepath.Join(root, "system"), filepath.Join(root, "link")))
	defer func(original []string) { systemDirectories = original }(systemDirectories)
	systemDirectories = []string{filepath.Join(root, "system")}

	for directory, served := range map[string]bool{".": false, "system": false, "system/inner": false, "link": false, "system2": true} {
		require.NoError(t, os.WriteFile(filepath.Join(root, directory, "token"), nil, 0o600))
		s := &store{log: slog.New(slog.DiscardHandler)}
		require.NoError(t, s.Init(t.Context(), metadata.Base{Properties: map[string]string{"rootPath": filepath.Join(root, directory)}}))
		require.Equal(t, served, s.plain.has("token"), directory)
		page, err := s.List(t.Context(), "", "", 10)
		require.NoError(t, err)
		require.Equal(t, served, len(page.Files) > 0, directory)
	}
}
