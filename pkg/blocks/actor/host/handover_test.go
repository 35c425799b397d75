package host_test

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// backlog is a host with more actors than it deactivates at a time. Each deactivation saves state, but not before the
// test lets it.
type backlog struct {
	*sidecar
	// free has the ids of the deactivations that may end, and all lets all end.
	free sync.Map
	all  chan struct{}
	// saved has the error of each deactivation that has ended.
	saved sync.Map
}

const backlogSize = 200

func newBacklog(t *testing.T) *backlog {
	t.Helper()
	t.Parallel()
	c := newCluster(t)
	c.handsOver = true
	b := &backlog{sidecar: c.add(host.Settings{}, host.Options{}).listen(), all: make(chan struct{})}
	b.deactivate = func(ctx context.Context, a host.Actor) error {
		if _, free := b.free.Load(a.ID); !free {
			select {
			case <-b.all:
			case <-t.Context().Done():
			}
		}
		b.saved.Store(a.ID, b.TransactState(ctx, a, save("1")))
		return nil
	}
	for i := range backlogSize {
		require.NoError(t, b.call(t.Context(), strconv.Itoa(i), "m"))
	}
	return b
}

// moveTo gives all actors but "0" to a host, and returns at the end of the round.
func (b *backlog) moveTo(ctx context.Context, next *sidecar) {
	for i := 1; i < backlogSize; i++ {
		b.cluster.owners.Store(strconv.Itoa(i), next)
	}
	b.Moved(ctx, func(_, id string) bool { return id != "0" })
}

// queued returns an actor whose deactivation has not begun, and lets that end when it does.
func (b *backlog) queued() string {
	for i := 1; ; i++ {
		if id := strconv.Itoa(i); !slices.Contains(b.seen(), id+" is moved") {
			b.free.Store(id, nil)
			return id
		}
	}
}

func TestActorsMoveOnDemand(t *testing.T) {
	b := newBacklog(t)
	// The third host gets actors that the second has never had, and then they come back.
	for _, next := range []*sidecar{b.cluster.add(host.Settings{}, host.Options{}).listen(), b.cluster.add(host.Settings{}, host.Options{}).listen(), b.sidecar} {
		b.moveTo(t.Context(), next)
		id := b.queued()
		next.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
			item, err := next.GetState(ctx, c.Actor, "n")
			assert.Equal(t, "1", string(item.Data), "the deactivation comes first, and can save")
			return response(""), err
		}
		require.NoError(t, next.call(t.Context(), id, "m"))
		require.Greater(t, len(b.List("")), backlogSize-4, "the others still wait")
	}
	close(b.all)
	eventually.True(t, func() bool { return len(b.List("")) == 2 }, "only the actors that live here are left")
	require.NotContains(t, b.seen(), "0 is moved")
	for id, err := range b.saved.Range {
		require.Nil(t, err, id)
	}
}

func TestAnAppThatHangsEndsTheHandover(t *testing.T) {
	b := newBacklog(t)
	next := b.cluster.add(host.Settings{}, host.Options{}).listen()
	b.moveTo(t.Context(), next)
	require.NoError(t, next.call(t.Context(), "1", "m"))
	close(b.all)
	eventually.True(t, func() bool { return len(b.List("")) == 1 }, "the deactivations end")
	item, err := next.GetState(t.Context(), cart("1"), "n")
	require.NoError(t, err)
	require.Empty(t, item.Data, "the next host has the actor")
}

func TestASuccessorOutlastsItsPredecessor(t *testing.T) {
	t.Parallel()
	next := newCluster(t).add(host.Settings{}, host.Options{})
	begin := func(appID, address string) error {
		header := http.Header{"Dapr-Caller-App-Id": {appID}}
		_, err := next.ServeActor(t.Context(), host.Actor{Type: "dapr.internal.handover", ID: "h"}, &app.Request{Path: "ask", Header: header, Data: []byte(address)})
		return err
	}
	mute := serve(t, func(*grpc.Server) {})
	require.Equal(t, codes.PermissionDenied, status.Code(begin("other", mute)))
	require.Equal(t, codes.InvalidArgument, status.Code(begin("shop", "no port")))
	require.NoError(t, next.call(t.Context(), "active", "m"))
	require.NoError(t, begin("shop", mute))
	held := make(chan error)
	go func() { held <- next.call(t.Context(), "new", "m") }()
	eventually.True(t, func() bool { return next.Counts()[0].Pending == 1 }, "the first call of an actor waits")
	require.NoError(t, next.call(t.Context(), "active", "again"))
	require.NoError(t, <-held)
	require.Equal(t, []string{"active m", "active again", "new m"}, next.seen())
}

// restarting is a successor that has forgotten the handover when the first renewal comes.
type restarting struct {
	*host.Host
	asked     atomic.Int32
	restarted chan struct{}
}

func (r *restarting) ServeActor(ctx context.Context, a host.Actor, req *app.Request) (*app.Response, error) {
	if req.Path == "ask" && r.asked.Add(1) == 2 {
		defer close(r.restarted)
		if _, err := r.Host.ServeActor(ctx, a, &app.Request{Path: "end", Header: req.Header}); err != nil {
			return nil, err
		}
	}
	return r.Host.ServeActor(ctx, a, req)
}

func TestASuccessorThatRestartsAsksAgain(t *testing.T) {
	b := newBacklog(t)
	next := b.cluster.add(host.Settings{}, host.Options{})
	r := &restarting{Host: next.Host, restarted: make(chan struct{})}
	next.address = serve(t, func(s *grpc.Server) { peer.Register(s, peer.WithActors(noApp{}, r), 1<<20, false) }, peer.ServerOptions()...)
	b.moveTo(t.Context(), next)
	<-r.restarted
	id := b.queued()
	require.NoError(t, next.call(t.Context(), id, "m"))
	require.False(t, b.Active(cart(id)))
}

func TestTheRoundWaitsIfTheNextHostCannotAsk(t *testing.T) {
	b := newBacklog(t)
	// The deactivations end only when all have begun, which takes more workers than usual.
	finish := sync.OnceFunc(func() { close(b.all) })
	refuse := func(any, grpc.ServerStream) error {
		if len(b.seen()) == 2*backlogSize-1 {
			finish()
		}
		return status.Error(codes.Internal, "error invoke actor method: remote actor moved")
	}
	b.moveTo(t.Context(), &sidecar{address: serve(t, func(*grpc.Server) {}, grpc.UnknownServiceHandler(refuse))})
	require.Len(t, b.List(""), 1)
}

func TestAShutdownDeactivatesThousandsInItsGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		s.quiet = true
		s.deactivate = func(context.Context, host.Actor) error {
			time.Sleep(100 * time.Millisecond)
			return nil
		}
		for i := range 6000 {
			require.NoError(t, s.call(t.Context(), strconv.Itoa(i), "m"))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		s.Unregister(ctx, "cart")
		require.Empty(t, s.List(""))
	})
}

// The calls of all actors that move wait for the end of the round, and a running turn may make such a call.
func TestTheRoundDoesNotWaitForARunningTurn(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.handsOver = true
	settings := host.Settings{DrainTimeout: time.Minute}
	old, next := c.add(settings, host.Options{}).listen(), c.add(settings, host.Options{}).listen()
	release := make(chan struct{})
	old.turn = func(ctx context.Context, call *host.Call) (*app.Response, error) {
		select {
		case <-release:
		case <-ctx.Done():
		}
		return response(""), old.TransactState(ctx, call.Actor, save("1"))
	}
	next.turn = func(ctx context.Context, call *host.Call) (*app.Response, error) {
		item, err := next.GetState(ctx, call.Actor, "n")
		assert.Equal(t, "1", string(item.Data), "the running turn comes first")
		return response(""), err
	}
	running := next.start(t.Context(), old, "a", "place")

	c.owners.Store("a", next)
	old.Moved(t.Context(), func(string, string) bool { return true })
	later := make(chan error, 1)
	go func() { later <- next.call(t.Context(), "a", "read") }()
	// The turn is longer than the patience of a caller whose host is gone, and than that of a stalled handover.
	require.Never(t, func() bool { return len(running)+len(later) > 0 }, 6*time.Second, 50*time.Millisecond)

	close(release)
	require.NoError(t, <-running)
	require.NoError(t, <-later)
}
