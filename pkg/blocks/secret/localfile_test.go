package secret_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Settings of secretstores.local.file: secretsFile, nestedSeparator, multiValued, optional.
func TestSettingsOfTheFileStore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "my secrets.json")
	require.NoError(t, os.WriteFile(path, []byte(`{"db": {"login": {"password": "p@ss word"}}}`), 0o600))
	for _, tt := range []struct{ separator, multiValued, name, key string }{
		{"", "false", "db:login:password", "db:login:password"},
		{"__", "", "db__login__password", "db__login__password"},
		{".", "true", "db", "login.password"},
	} {
		f := newBlock()
		settings := map[string]string{"secretsFile": path, "nestedSeparator": tt.separator, "multiValued": tt.multiValued}
		require.NoError(t, f.open(t, "vault", "secretstores.local.file", settings))
		values, err := f.block.Get(t.Context(), "vault", tt.name, nil)
		require.NoError(t, err)
		require.Equal(t, map[string]string{tt.key: "p@ss word"}, values)
	}
}

func TestTheFileStoreFollowsItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secrets.json")
	require.NoError(t, os.WriteFile(path, []byte(`{"a": "1"}`), 0o600))
	require.NoError(t, os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour)))
	f := newBlock()
	require.NoError(t, f.open(t, "vault", "secretstores.local.file", map[string]string{"secretsFile": path}))
	read := func() string {
		values, err := f.block.Get(t.Context(), "vault", "a", nil)
		require.NoError(t, err)
		return values["a"]
	}
	require.Equal(t, "1", read())
	for _, step := range []struct{ text, want string }{{`{"a": "2"}`, "2"}, {`{"a": "3"}`, "3"}, {`{"a": `, "3"}, {`{"a": "4"}`, "4"}} {
		require.NoError(t, os.WriteFile(path, []byte(step.text), 0o600))
		require.Equal(t, step.want, read())
	}
	require.NoError(t, os.Remove(path))
	require.Equal(t, "4", read())
}

func TestAnOptionalFileMayBeMissing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secrets.json")
	require.Error(t, newBlock().open(t, "vault", "secretstores.local.file", map[string]string{"secretsFile": path}))
	f := newBlock()
	settings := map[string]string{"secretsFile": path, "optional": "true"}
	require.NoError(t, f.open(t, "vault", "secretstores.local.file", settings))
	_, err := f.block.Get(t.Context(), "vault", "a", nil)
	require.ErrorContains(t, err, "secrets.json is missing")

	require.NoError(t, os.WriteFile(path, []byte(`{"a": "1"}`), 0o600))
	values, err := f.block.Get(t.Context(), "vault", "a", nil)
	require.NoError(t, err)
	require.Equal(t, "1", values["a"])

	require.NoError(t, os.WriteFile(path, []byte(`{"a": `), 0o600))
	require.ErrorContains(t, newBlock().open(t, "vault", "secretstores.local.file", settings), "is no JSON object")
}

func TestRefreshIntervals(t *testing.T) {
	f := newBlock()
	f.openFile(t, "file", "{}")
	require.NoError(t, f.open(t, "env", "secretstores.local.env", nil))
	require.Equal(t, 5*time.Second, f.block.RefreshInterval("file"))
	require.Equal(t, time.Minute, f.block.RefreshInterval("env"))
	require.Equal(t, time.Minute, f.block.RefreshInterval("closed"))
}
