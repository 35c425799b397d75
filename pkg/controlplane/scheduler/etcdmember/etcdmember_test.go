package etcdmember_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/test/eventually"
	"github.com/hyperdapr/dapr/test/lockedbuffer"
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

func TestTheFileShrinksAfterDeletions(t *testing.T) {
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
		eventually.True(t, func() bool {
			info, err := os.Stat(filepath.Join(c.Folder, "a.etcd", "member", "snap", "db"))
			return err == nil && info.Size() < 1<<20 && m.Full() == ""
		}, "the file is small")
		return nil
	}))
	require.Contains(t, log.String(), "Defragmented etcd from")
}
