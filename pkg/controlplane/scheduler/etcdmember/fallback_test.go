package etcdmember_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
)

func TestDataStaysInTheFallbackDirectory(t *testing.T) {
	t.Parallel()
	c := etcdmember.Config{
		Name: "a", Folder: filepath.Join(t.TempDir(), "data"), Fallback: t.TempDir(),
		Peers: []etcdmember.Peer{{Name: "a", URL: "http://127.0.0.1:0"}},
	}
	require.NoError(t, os.WriteFile(c.Folder, nil, 0o600)) // permissions would not stop root
	require.NoError(t, etcdmember.Run(t.Context(), c, func(ctx context.Context, m *etcdmember.Member) error {
		_, err := m.Client.Put(ctx, "job", "kept")
		return err
	}))

	require.NoError(t, os.Remove(c.Folder))
	require.NoError(t, etcdmember.Run(t.Context(), c, func(ctx context.Context, m *etcdmember.Member) error {
		response, err := m.Client.Get(ctx, "job")
		require.NoError(t, err)
		require.Len(t, response.Kvs, 1)
		return nil
	}))
	require.NoDirExists(t, c.Folder)
}
