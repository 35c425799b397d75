package schedulerservice

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
)

func TestOnlyDaprsDirectoriesAreReported(t *testing.T) {
	for path, daprs := range map[string]bool{
		"default-dapr-scheduler-server-0/dapr-0.1/member": true,
		"shop-s1/member": true,
		"default-dapr-scheduler-server-0/dapr-0.1/dapr-scheduler-server-0.etcd/member": false,
		"dapr-scheduler-server-0.etcd/member":                                          false,
		"lost+found":                                                                   false,
	} {
		dir := t.TempDir()
		require.NoError(t, os.MkdirAll(filepath.Join(dir, path), 0o700))
		var want []string
		if daprs {
			want = []string{filepath.Join(dir, path)}
		}
		require.Equal(t, want, daprsDirectories(dir), path)
	}
}

func TestDaprsJobsInTheUsersEtcdAreReported(t *testing.T) {
	var log strings.Builder
	r := &replica{Process: &service.Process{Log: slog.New(slog.NewTextHandler(&log, nil))}, options: &options{prefix: externalPrefix}, adminPort: 7}
	c := etcdmember.Config{Name: "a", Folder: t.TempDir(), Peers: []etcdmember.Peer{{Name: "a", URL: "http://127.0.0.1:0"}}}
	require.NoError(t, etcdmember.Run(t.Context(), c, func(ctx context.Context, m *etcdmember.Member) error {
		for _, prefix := range []string{externalPrefix, "dapr/"} {
			require.Empty(t, log.String())
			_, err := m.Client.Put(ctx, prefix+"jobs/app||default||shop||mail", "")
			require.NoError(t, err)
			r.lookForDaprsKeys(ctx, m.Client)
		}
		return nil
	}))
	require.Contains(t, log.String(), "dapr scheduler import --admin-port 7")
}
