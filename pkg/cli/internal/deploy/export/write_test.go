package export_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/export"
)

func text(content string) export.File { return export.File{Content: []byte(content)} }

func read(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(content)
}

func TestAnExportReplacesOnlyItsOwnFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	once := func(content string) export.File { return export.File{Content: []byte(content), Once: true} }
	require.NoError(t, export.Files{"a": text("1\n"), "sub/b": text("1"), ".env": once("1")}.Write("."))
	require.NoError(t, os.WriteFile("mine", []byte("mine"), 0o600))
	require.NoError(t, os.WriteFile("a", []byte("1\r\n"), 0o600)) // as after a checkout on Windows

	require.NoError(t, export.Files{"a": text("2"), ".env": once("2")}.Write("."))
	assert.Equal(t, "2 1 mine", read(t, "a")+" "+read(t, ".env")+" "+read(t, "mine"))
	assert.NoFileExists(t, "sub/b")

	for changed, next := range map[string]export.Files{"mine": {"a": text("3"), "mine": text("3")}, "a": {"c": text("3")}} {
		before := read(t, changed)
		require.NoError(t, os.WriteFile(changed, []byte("edited"), 0o600))
		require.ErrorContains(t, next.Write("."), "you have changed "+changed+" in")
		assert.Equal(t, "edited", read(t, changed))
		require.NoError(t, os.WriteFile(changed, []byte(before), 0o600))
		assert.Equal(t, "2", read(t, "a"), "nothing was written")
		assert.NoFileExists(t, "c")
	}
}

func TestADamagedRecordDeletesNothing(t *testing.T) {
	for _, record := range []string{"{", `{"version": 2}`, `{"version": 1, "files": {"../outside": ""}}`} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, ".dapr-export.json"), []byte(record), 0o600))
		assert.ErrorContains(t, export.Files{}.Write(dir), "export into another directory")
	}
}
