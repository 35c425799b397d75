package etcdmember_test

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestOnlyACurrentMemberListsTheMembers(t *testing.T) {
	t.Parallel()
	peers := []etcdmember.Peer{{Name: "a"}, {Name: "b"}}
	for i := range peers {
		peers[i].URL = "http://127.0.0.1:" + servers.FreePort(t)
	}
	var started atomic.Int32
	start := func(name string) (stop func()) {
		c := etcdmember.Config{Name: name, Folder: t.TempDir(), Peers: peers}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			assert.NoError(t, etcdmember.Run(ctx, c, func(ctx context.Context, _ *etcdmember.Member) error {
				started.Add(1)
				<-ctx.Done()
				return nil
			}))
		})
		return func() {
			cancel()
			running.Wait()
		}
	}
	status := func() int {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, peers[0].URL+"/members", nil)
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	stopA := start("a")
	defer stopA()
	stopB := start("b")
	defer stopB()
	eventually.True(t, func() bool { return started.Load() == 2 && status() == http.StatusOK }, "both run")

	stopB()
	require.Equal(t, http.StatusServiceUnavailable, status(), "without a majority, a cannot know that its list is current")
}
