package instances_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func TestListRemovesTheRequestFilesOfEndedSidecars(t *testing.T) {
	const running, killed, unlisted = 17, 7, 1
	dir := t.TempDir()
	r, err := instances.Register(dir, instances.Instance{AppID: "a", PID: running})
	require.NoError(t, err)
	defer r.Close()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "b@@7.lock"), nil, 0o600))
	for _, pid := range []int{running, killed, unlisted} {
		require.NoError(t, os.WriteFile(instances.StopFile(dir, pid), nil, 0o600))
		require.NoError(t, os.WriteFile(instances.RestartFile(dir, pid), nil, 0o600))
	}
	_, err = instances.List(dir)
	require.NoError(t, err)
	left, err := filepath.Glob(filepath.Join(dir, "[0-9]*"))
	require.NoError(t, err)
	require.Equal(t, []string{instances.RestartFile(dir, running), instances.StopFile(dir, running)}, left)
}
