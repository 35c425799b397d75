package instances_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func TestARecordAddsToTheExtendedMetadata(t *testing.T) {
	dir := t.TempDir()
	require.ErrorContains(t, instances.WriteRecord(dir, 7, nil), "the sidecar (pid 7) has no entry in "+dir)
	other, err := instances.Register(dir, instances.Instance{AppID: "a", PID: 17})
	require.NoError(t, err)
	r, err := instances.Register(dir, instances.Instance{AppID: "b", PID: 7})
	require.NoError(t, err)
	require.NoError(t, instances.WriteRecord(dir, 7, map[string]string{"cliPID": "1", "appPID": "2"}))
	require.NoError(t, r.SetExtended("appPID", "3")) // as tools do through the API

	want := map[string]string{"cliPID": "1", "appPID": "3"}
	all, err := instances.List(dir)
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.Empty(t, all[0].Extended)
	require.Equal(t, want, all[1].Extended)
	require.Equal(t, want, r.WithRecord(map[string]string{"appPID": "3"}))

	for _, unreadable := range []string{"{", `{"version":2,"extended":{"cliPID":"1"}}`, `{"version":1}`} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "b@@7.run"), []byte(unreadable), 0o600))
		require.Equal(t, map[string]string{"k": "v"}, r.WithRecord(map[string]string{"k": "v"}), unreadable)
	}

	require.NoError(t, errors.Join(r.Close(), other.Close()))
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

// A released sidecar does not remove the record when it ends.
func TestARecordWithoutAnEntryIsRemoved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a@@7.run")
	require.NoError(t, os.WriteFile(path, []byte(`{"version":1}`), 0o600))
	all, err := instances.List(filepath.Dir(path))
	require.NoError(t, err)
	require.Empty(t, all)
	require.NoFileExists(t, path)
}
