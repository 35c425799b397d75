package export_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/export"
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
	shared := export.File{Content: []byte("1"), Shared: true}
	require.NoError(t, export.Files{"a": text("1\n"), "sub/b": text("1"), ".env": shared}.Write(".", export.Memory{}))
	require.NoError(t, os.WriteFile("mine", []byte("mine"), 0o600))
	require.NoError(t, os.WriteFile("a", []byte("1\r\n"), 0o600)) // as after a checkout on Windows

	require.NoError(t, export.Files{"a": text("2")}.Write(".", export.Memory{}))
	assert.Equal(t, "2 1 mine", read(t, "a")+" "+read(t, ".env")+" "+read(t, "mine"))
	assert.NoFileExists(t, "sub/b")

	for changed, next := range map[string]export.Files{"mine": {"a": text("3"), "mine": text("3")}, "a": {"c": text("3")}} {
		before := read(t, changed)
		require.NoError(t, os.WriteFile(changed, []byte("edited"), 0o600))
		require.ErrorContains(t, next.Write(".", export.Memory{}), "you have changed "+changed+" in")
		assert.Equal(t, "edited", read(t, changed))
		require.NoError(t, os.WriteFile(changed, []byte(before), 0o600))
		assert.Equal(t, "2", read(t, "a"), "nothing was written")
		assert.NoFileExists(t, "c")
	}
}

func TestADamagedRecordDeletesNothing(t *testing.T) {
	for _, record := range []string{
		"{", `{"version": 3}`, `{"version": 1, "files": {"../outside": ""}}`, `{"version": 2, "slots": {"a": -1}}`, `{"version": 2, "slots": {"a": 0, "b": 0}}`,
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, ".dapr-export.json"), []byte(record), 0o600))
		assert.ErrorContains(t, export.Files{}.Write(dir, export.Memory{}), "export into another directory")
	}
}

func TestAChartOfThePreviousReleaseTellsWhereItsDataIs(t *testing.T) {
	dir := t.TempDir()
	chart := export.Files{
		"Chart.yaml": text("apiVersion: v2\nname: dapr-project\nversion: 0.0.0\n"), "values.schema.json": text("{}"),
		"values.yaml":          text("postgres: {connectionSecret: mine}\n"),
		"templates/store.yaml": text(read(t, "testdata/previous/resources/component-statestore.yaml")),
	}
	require.NoError(t, chart.Write(dir, export.Memory{}))
	require.NoError(t, os.WriteFile(filepath.Join(dir, ".dapr-export.json"), []byte(`{"version": 1}`), 0o600))

	last, err := export.Recall(t.Context(), dir, "shop")
	require.NoError(t, err)
	assert.Equal(t, "mine", last.Data.OwnPostgres)
	require.Len(t, last.Data.Stores, 1)
	assert.Equal(t, "dapr_statestore_", last.Data.Stores[0].Place["tablePrefix"])
	assert.True(t, last.Data.Stores[0].HasPlainNames)
}
