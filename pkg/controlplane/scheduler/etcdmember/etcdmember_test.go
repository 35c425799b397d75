package etcdmember_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestParsePeers(t *testing.T) {
	peers, err := etcdmember.ParsePeers("a=http://[::1]:2380, b-1=https://b.example:1")
	require.NoError(t, err)
	require.Equal(t, []etcdmember.Peer{{Name: "a", URL: "http://[::1]:2380"}, {Name: "b-1", URL: "https://b.example:1"}}, peers)
	require.Equal(t, "::1", peers[0].Host())
	for text, want := range map[string]string{
		"":                          "is not of the form",
		"a=host:2380":               "is not of the form",
		"a=http://host":             "is not of the form",
		"a=http://host:1/path":      "is not of the form",
		"a=http://host:70000":       "is not of the form",
		"a=http://h:0,b=http://h:1": "is not of the form",
		"../a=http://h:1":           "a name has up to 128",
		"a=http://h:1,a=http://h:2": "repeats the name or the address",
		"a=http://h:1,b=http://h:1": "repeats the name or the address",
	} {
		_, err := etcdmember.ParsePeers(text)
		require.ErrorContains(t, err, want, text)
	}
}

func FuzzParsePeers(f *testing.F) {
	f.Add("a=http://[::1]:2380, b=https://b.example:1")
	f.Fuzz(func(t *testing.T, text string) {
		peers, _ := etcdmember.ParsePeers(text)
		for _, p := range peers {
			require.True(t, filepath.IsLocal(p.Name+".etcd"))
			require.NotEmpty(t, p.Host())
			again, err := etcdmember.ParsePeers(p.Name + "=" + p.URL)
			require.NoError(t, err)
			require.Equal(t, []etcdmember.Peer{p}, again)
		}
	})
}

func fileSize(c etcdmember.Config) int64 {
	info, err := os.Stat(filepath.Join(c.Folder, c.Name+".etcd", "member", "snap", "db"))
	if err != nil {
		return 0
	}
	return info.Size()
}

func TestTheFileShrinksAfterDeletions(t *testing.T) {
	t.Parallel()
	var log lockedbuffer.Buffer
	c := etcdmember.Config{
		Name: "a", Folder: t.TempDir(), Peers: []etcdmember.Peer{{Name: "a", URL: "http://127.0.0.1:0"}},
		Quota: 4 << 20, DefragThreshold: 1 << 20, Log: slog.New(slog.NewTextHandler(&log, nil)),
	}
	require.NoError(t, etcdmember.Run(t.Context(), c, func(ctx context.Context, m *etcdmember.Member) error {
		for i := range 5 {
			_, err := m.Client.Put(ctx, "k"+strconv.Itoa(i), strings.Repeat("x", 1<<20))
			require.NoError(t, err)
		}
		eventually.True(t, func() bool { return strings.Contains(m.Full(), "a has reached its quota of 4194304 bytes") }, "it is full")
		_, err := m.Client.Delete(ctx, "k", clientv3.WithPrefix())
		require.NoError(t, err)
		eventually.True(t, func() bool { return fileSize(c) < 1<<20 && m.Full() == "" }, "the file is small")
		return nil
	}))
	require.Contains(t, log.String(), "Defragmented etcd from")
}

func TestMembersDefragmentInTurn(t *testing.T) {
	t.Parallel()
	peers := []etcdmember.Peer{{Name: "a"}, {Name: "b"}}
	for i := range peers {
		peers[i].URL = "http://127.0.0.1:" + servers.FreePort(t)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	configs, members := make([]etcdmember.Config, 2), make([]atomic.Pointer[etcdmember.Member], 2)
	for i, peer := range peers {
		configs[i] = etcdmember.Config{
			Name: peer.Name, Folder: t.TempDir(), Peers: peers, Quota: 4 << 20, DefragThreshold: 1 << 20,
			Log: slog.New(slog.NewTextHandler(t.Output(), nil)).With("member", peer.Name),
		}
		running.Go(func() {
			assert.NoError(t, etcdmember.Run(ctx, configs[i], func(ctx context.Context, m *etcdmember.Member) error {
				members[i].Store(m)
				<-ctx.Done()
				return nil
			}))
		})
	}
	defer running.Wait()
	defer stop()
	eventually.True(t, func() bool { return members[0].Load() != nil && members[1].Load() != nil }, "both run")
	a, b := members[0].Load(), members[1].Load()
	until := func(call func() (any, error)) {
		t.Helper()
		eventually.True(t, func() bool { _, err := call(); return err == nil }, "etcd takes the call")
	}

	// The test takes the turn, as a third member would.
	conn, err := grpc.NewClient(a.ClientAddress, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	until(func() (any, error) {
		_, _ = etcdserverpb.NewLeaseClient(conn).LeaseGrant(ctx, &etcdserverpb.LeaseGrantRequest{ID: 1, TTL: 600}) // it may work despite a time-out
		return a.Client.KeepAliveOnce(ctx, 1)
	})
	for i := range 5 {
		until(func() (any, error) { return a.Client.Put(ctx, "k"+strconv.Itoa(i), strings.Repeat("x", 1<<20)) })
	}
	eventually.True(t, func() bool { return a.Full() != "" && b.Full() != "" }, "both are full")
	until(func() (any, error) { return a.Client.Delete(ctx, "k", clientv3.WithPrefix()) })
	eventually.True(t, func() bool { return a.Full() == "" && b.Full() == "" }, "both have compacted")
	require.Greater(t, min(fileSize(configs[0]), fileSize(configs[1])), int64(4<<20))

	eventually.True(t, func() bool {
		_, err := a.Client.Revoke(ctx, 1)
		return err == nil || errors.Is(err, rpctypes.ErrLeaseNotFound) // after an attempt that timed out
	}, "the turn is free")
	eventually.True(t, func() bool { return max(fileSize(configs[0]), fileSize(configs[1])) < 1<<20 }, "both files are small")
}
