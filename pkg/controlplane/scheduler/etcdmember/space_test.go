package etcdmember

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestSpaceIsFreedAfterAReadThatOutlastsTheCompaction(t *testing.T) {
	t.Parallel()
	c := Config{Name: "a", Folder: t.TempDir(), Peers: []Peer{{Name: "a", URL: "http://127.0.0.1:0"}}, Quota: 1 << 30}
	require.NoError(t, Run(t.Context(), c, func(ctx context.Context, m *Member) error {
		for i := range 5 {
			_, err := m.Client.Put(ctx, "k"+strconv.Itoa(i), strings.Repeat("x", 1<<20))
			require.NoError(t, err)
		}
		_, err := m.Client.Delete(ctx, "k", clientv3.WithPrefix())
		require.NoError(t, err)
		m.server.Backend().ForceCommit()

		j := &janitor{Member: m}
		read := m.server.Backend().ConcurrentReadTx()
		err = j.compact(ctx)
		held := m.usage().used
		read.RUnlock()
		require.NoError(t, err)
		require.Greater(t, held, int64(5<<20))
		eventually.True(t, func() bool { return j.compact(ctx) == nil && m.usage().used < 1<<20 }, "the pages count as free")
		return nil
	}))
}

func TestTheLeaseOfADefragmentationIsRenewedUntilItsRelease(t *testing.T) {
	t.Parallel()
	c := Config{Name: "a", Folder: t.TempDir(), Peers: []Peer{{Name: "a", URL: "http://127.0.0.1:0"}}}
	require.NoError(t, Run(t.Context(), c, func(ctx context.Context, m *Member) error {
		_, err := m.server.LeaseGrant(ctx, &etcdserverpb.LeaseGrantRequest{ID: defragLease, TTL: 600})
		require.NoError(t, err)
		release := (&janitor{Member: m}).keepLease(ctx)
		least := int64(600)
		eventually.True(t, func() bool {
			left, err := m.Client.TimeToLive(ctx, defragLease)
			if err != nil {
				return false
			}
			least = min(least, left.TTL)
			return left.TTL > least
		}, "the remaining time grows")
		release()
		_, err = m.Client.KeepAliveOnce(ctx, defragLease)
		require.ErrorIs(t, err, rpctypes.ErrLeaseNotFound)
		return nil
	}))
}
