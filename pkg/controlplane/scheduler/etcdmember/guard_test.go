package etcdmember_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/pkg/system/guardtest"
)

func soleMember(dir string) etcdmember.Config {
	return etcdmember.Config{
		Name: "a", Folder: dir, Peers: []etcdmember.Peer{{Name: "a", URL: "http://127.0.0.1:0"}},
		Tune: func(e *embed.Config) { e.TickMs, e.ElectionMs, e.UnsafeNoFsync = 10, 100, true },
	}
}

func TestLostFiles(t *testing.T) {
	t.Parallel()
	guardtest.Run(t, guardtest.Subject{Open: func(t *testing.T, directory string) guardtest.Store {
		t.Helper()
		ctx, stop := context.WithCancel(t.Context())
		started, ended := make(chan *etcdmember.Member), make(chan error, 1)
		go func() {
			ended <- etcdmember.Run(ctx, soleMember(directory), func(_ context.Context, m *etcdmember.Member) error {
				started <- m
				<-ctx.Done()
				return nil
			})
		}()
		var m *etcdmember.Member
		select {
		case m = <-started:
		case err := <-ended:
			require.NoError(t, err)
		}
		return guardtest.Store{
			Write: func(key string) error {
				_, err := m.Client.Txn(ctx).Then(clientv3.OpPut(key, "job")).Commit()
				return err
			},
			Has: func(key string) bool {
				got, err := m.Client.Get(ctx, key)
				require.NoError(t, err)
				return got.Count > 0
			},
			Close: func() {
				stop()
				require.NoError(t, <-ended)
			},
		}
	}})
}

func TestAMemberEndsWhenItLosesAFile(t *testing.T) {
	t.Parallel()
	guardtest.SkipOnWindows(t)
	for _, name := range []string{"snap/db", "wal/0000000000000000-0000000000000000.wal"} {
		data := filepath.Join(t.TempDir(), "a.etcd")
		err := etcdmember.Run(t.Context(), soleMember(filepath.Dir(data)), func(ctx context.Context, _ *etcdmember.Member) error {
			require.NoError(t, os.Remove(filepath.Join(data, "member", name)))
			<-ctx.Done()
			return nil
		})
		require.ErrorContains(t, err, guardtest.Lost+": delete "+data)
	}
}
