package host_test

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// unswept is the store in memory without its removal of expired keys each second. That never ends if it meets Close,
// which on a simulated clock it often does.
type unswept struct {
	contrib.Store
	contrib.TransactionalStore
}

func (unswept) Init(context.Context, contrib.Metadata) error { return nil }
func (unswept) UniqueETags() map[string]string               { return nil }

func init() {
	state.Drivers.Register("state.in-memory", func(*slog.Logger) contrib.Store {
		store := inmemory.New(nil)
		return unswept{store, store.(contrib.TransactionalStore)}
	})
	state.Drivers.ObeyContext("state.in-memory")
}

// cluster has hosts that share a store, and a table that the test writes.
type cluster struct {
	tb     testing.TB
	states fenced.Backend
	first  *sidecar
	owners sync.Map // of an actor's id to its *sidecar; first has all others
	// handsOver lets its hosts call the next hosts of their actors.
	handsOver bool
}

func newCluster(tb testing.TB) *cluster {
	tb.Helper()
	b := state.New(state.Options{AppID: "shop", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
	spec := component.Spec{Name: "store", Type: "state.in-memory", Version: "v1", Metadata: map[string]string{"actorStateStore": "true"}}
	require.NoError(tb, b.Components().Open(tb.Context(), spec))
	tb.Cleanup(func() { require.NoError(tb, b.Components().Close(context.WithoutCancel(tb.Context()), "store")) })
	return &cluster{tb: tb, states: b}
}

// sidecar is a host with its placement and its app.
type sidecar struct {
	*host.Host
	cluster *cluster
	address string
	expired atomic.Bool // its lease
	stale   atomic.Bool // it believes that it has all actors

	turn       func(context.Context, *host.Call) (*app.Response, error) // nil responds with the method
	deactivate func(context.Context, host.Actor) error                  // may be nil
	quiet      bool                                                     // it keeps no events

	mu     sync.Mutex
	events []string
}

var _ host.Mover = (*sidecar)(nil)

// add returns a host of the type "cart", which other hosts cannot reach.
func (c *cluster) add(s host.Settings, o host.Options) *sidecar {
	added := &sidecar{cluster: c}
	o.AppID, o.Placement, o.State = "shop", added, cmp.Or(o.State, fenced.New(c.states))
	added.Host = host.New(o)
	added.Register("cart", s, handler{added})
	c.tb.Cleanup(func() { require.NoError(c.tb, added.Close(context.WithoutCancel(c.tb.Context()))) })
	if c.first == nil {
		c.first = added
	}
	return added
}

// listen makes the host respond to others, as a sidecar does.
func (s *sidecar) listen(options ...grpc.ServerOption) *sidecar {
	h := peer.WithActors(noApp{}, s.Host)
	direct := peer.NewDirectServer(h, peer.DirectOptions{MaxMessage: 1 << 20})
	s.cluster.tb.Cleanup(func() { _ = direct.Shutdown(0) })
	s.address = serve(s.cluster.tb, func(server *grpc.Server) { peer.Register(server, h, 1<<20, true) },
		slices.Concat(peer.ServerOptions(), options, []grpc.ServerOption{grpc.Creds(direct.Credentials(nil))})...)
	return s
}

func serve(tb testing.TB, register func(*grpc.Server), options ...grpc.ServerOption) (address string) {
	tb.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(tb, err)
	server := grpc.NewServer(options...)
	register(server)
	go func() { _ = server.Serve(l) }()
	tb.Cleanup(server.Stop)
	return l.Addr().String()
}

type noApp struct{ peer.Handler }

func (s *sidecar) Lookup(_ context.Context, actorType, id string) (placementclient.Host, error) {
	if actorType != "cart" {
		return placementclient.Host{}, placementclient.ErrNoHost
	}
	owner := s.cluster.first
	if found, ok := s.cluster.owners.Load(id); ok {
		owner = found.(*sidecar)
	}
	if s.stale.Load() {
		owner = s
	}
	return placementclient.Host{Address: owner.address, AppID: "shop", Local: owner == s}, s.Serving()
}

func (s *sidecar) Move(actorType, id string) (self, next placementclient.Host) {
	next, _ = s.Lookup(s.cluster.tb.Context(), actorType, id)
	next.Local = false
	if s.cluster.handsOver {
		return placementclient.Host{Address: s.address, AppID: "shop"}, next
	}
	return self, placementclient.Host{AppID: "another app"}
}

func (*sidecar) FormerHosts(string) []placementclient.Host { return nil }

func (s *sidecar) Owns(actorType, id string) bool {
	to, err := s.Lookup(s.cluster.tb.Context(), actorType, id)
	return err == nil && to.Local
}

func (s *sidecar) Serving() error {
	if s.expired.Load() {
		return placementclient.ErrNoPlacement
	}
	return nil
}

type handler struct{ *sidecar }

func (h handler) Turn(ctx context.Context, c *host.Call) (*app.Response, error) {
	h.note(c.ID + " " + c.Request.Path + c.Reminder.GetName())
	if h.turn != nil {
		return h.turn(ctx, c)
	}
	return response(c.Request.Path), nil
}

func (h handler) Deactivate(ctx context.Context, a host.Actor, why host.Reason) error {
	h.note(a.ID + " is " + string(why))
	if h.deactivate != nil {
		return h.deactivate(ctx, a)
	}
	return nil
}

func (s *sidecar) note(event string) {
	if s.quiet {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, event)
}

// seen returns the turns and deactivations that have begun.
func (s *sidecar) seen() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events)
}

// holding makes the turns of the method "hold" last until the channel is closed.
func (s *sidecar) holding() chan struct{} {
	release := make(chan struct{})
	s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
		if c.Request.Path == "hold" {
			select {
			case <-release:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		return response(c.Request.Path), nil
	}
	return release
}

func response(text string) *app.Response {
	return &app.Response{Status: http.StatusOK, Header: http.Header{}, Data: []byte(text)}
}

func cart(id string) host.Actor { return host.Actor{Type: "cart", ID: id} }

// call calls a method of a cart. header has names and values.
func (s *sidecar) call(ctx context.Context, id, method string, header ...string) error {
	r := &app.Request{Path: method, Header: http.Header{}}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	_, err := s.Call(ctx, host.Call{Actor: cart(id), Request: r})
	return err
}

// start makes a call, and returns when it runs or waits at the host.
func (s *sidecar) start(ctx context.Context, at *sidecar, id, method string) <-chan error {
	before, done := at.Counts()[0].Pending, make(chan error, 1)
	go func() { done <- s.call(ctx, id, method) }()
	eventually.True(s.cluster.tb, func() bool { return at.Counts()[0].Pending > before && at.Active(cart(id)) }, "the call waits in the mailbox")
	return done
}

func rules(t *testing.T, spec string) *resiliency.Rules {
	t.Helper()
	loaded, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\nspec: "+spec))
	require.NoError(t, err)
	r := resiliency.NewRules("", telemetry.NewMetrics("shop"), telemetry.Discard())
	require.NoError(t, r.Apply(t.Context(), &resource.Settings{Resources: loaded}))
	return r
}

func save(value string) []state.Operation {
	return []state.Operation{{Type: "upsert", SaveRequest: state.SaveRequest{Key: "n", Value: []byte(value), JSON: true}}}
}
