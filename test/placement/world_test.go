// Package placement tests the sidecar's client together with the placement service, over gRPC
// in one process. Most tests use a simulated clock and a network that they can cut.
package placement

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

const actorType = "Counter"

// world has one placement at a time, and sidecars.
type world struct {
	tb      testing.TB
	options placement.Options
	// daprProtocol hides the sidecars' offer of the extension from placement.
	daprProtocol bool

	listener atomic.Pointer[bufconn.Listener]
	server   *placement.Server
	// These end placement. The sidecars learn that this is planned after shutDown, perhaps after stop, and never after kill.
	shutDown, stop, kill func()
	// down and up count the bytes from and to placement.
	down, up atomic.Int64
	sidecars int
	// appID is the app ID for sidecars that start from here on.
	appID string
}

func newWorld(tb testing.TB, o placement.Options, daprProtocol bool) *world {
	tb.Helper()
	w := &world{tb: tb, options: o, daprProtocol: daprProtocol, appID: "counter"}
	w.startPlacement()
	tb.Cleanup(func() { w.stop() })
	return w
}

func (w *world) startPlacement() {
	l, g, s := bufconn.Listen(16<<10), grpc.NewServer(grpc.WaitForHandlers(true)), placement.NewServer(w.options)
	s.Register(g)
	go g.Serve(l)
	w.listener.Store(l)
	w.server, w.stop = s, func() { s.Close(); g.Stop() }
	w.shutDown = func() { s.Close(); g.GracefulStop() }
	w.kill = g.Stop
}

// connect opens a connection to the current placement.
func (w *world) connect(ctx context.Context) (net.Conn, error) {
	conn, err := w.listener.Load().DialContext(ctx)
	if err != nil {
		return nil, err
	}
	return &counted{conn, w}, nil
}

type counted struct {
	net.Conn
	w *world
}

func (c *counted) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.w.down.Add(int64(n))
	return n, err
}

func (c *counted) Write(p []byte) (int, error) {
	c.w.up.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// clientOptions returns the options of a sidecar with a new address.
func (w *world) clientOptions(connect func(context.Context) (net.Conn, error)) placementclient.Options {
	w.sidecars++
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return connect(ctx) }),
	}
	if w.daprProtocol {
		options = append(options, grpc.WithStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, cc *grpc.ClientConn, method string, next grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return next(metadata.NewOutgoingContext(ctx, nil), d, cc, method, o...)
		}))
	}
	return placementclient.Options{
		Dial: func(context.Context) (*grpc.ClientConn, error) {
			return grpc.NewClient("passthrough:///placement", options...)
		},
		Namespace: "shop", AppID: w.appID, Address: fmt.Sprintf("10.0.%d.%d:50002", w.sidecars/250, w.sidecars%250),
	}
}

// run runs a client until the test ends, or until the function that it returns is called.
func run(tb testing.TB, c *placementclient.Client) (stop func()) {
	tb.Helper()
	ctx, cancel := context.WithCancel(tb.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	tb.Cleanup(stop)
	return stop
}

// link is the network between one sidecar and placement.
type link struct {
	w       *world
	latency time.Duration

	mu     sync.Mutex
	healed time.Time  // nothing arrives before this time
	dead   bool       // the sidecar has been killed
	far    []net.Conn // the ends at placement
}

// cut delays everything for a time, also the news that a connection has closed.
func (l *link) cut(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.healed = time.Now().Add(d)
}

// reset closes the connections. During a cut, only placement notices it.
func (l *link) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.far {
		conn.Close()
	}
	l.far = nil
}

func (l *link) kill() {
	l.mu.Lock()
	l.dead = true
	l.mu.Unlock()
	l.reset()
}

func (l *link) state() (cutFor time.Duration, dead bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Until(l.healed), l.dead
}

func (l *link) connect(ctx context.Context) (net.Conn, error) {
	if cutFor, dead := l.state(); dead || cutFor > 0 {
		return nil, errors.New("no route to placement")
	}
	far, err := l.w.connect(ctx)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.far = append(l.far, far)
	l.mu.Unlock()
	conn, near := net.Pipe()
	go l.forward(near, far)
	go l.forward(far, near)
	return conn, nil
}

func (l *link) forward(to, from net.Conn) {
	packets := make(chan []byte, 256)
	go func() {
		defer close(packets)
		for {
			p := make([]byte, 2048)
			n, err := from.Read(p)
			if err != nil {
				return
			}
			packets <- p[:n]
		}
	}()
	for open := true; open; {
		var p []byte
		p, open = <-packets
		for delay := max(l.latency, time.Nanosecond); delay > 0 && l.w.tb.Context().Err() == nil; delay, _ = l.state() {
			select {
			case <-time.After(delay):
			case <-l.w.tb.Context().Done():
			}
		}
		to.Write(p)
	}
	to.Close()
}

// sidecar uses a client as a host of actors does.
type sidecar struct {
	*placementclient.Client
	*link
	address string
	stop    func()

	// drain is how long Moved takes if it finds an actor, in nanoseconds.
	drain  atomic.Int64
	losses atomic.Int64
	active sync.Map // the ids of the active actors
}

// start starts a sidecar with the address, or with a new one if that is empty.
func (w *world) start(address string, latency time.Duration, types ...string) *sidecar {
	s := &sidecar{link: &link{w: w, latency: latency}}
	o := w.clientOptions(s.connect)
	if address != "" {
		o.Address = address
	}
	o.Moved = func(ctx context.Context, moved func(actorType, id string) bool) {
		var leaving []any
		for id := range s.active.Range {
			if moved(actorType, id.(string)) {
				leaving = append(leaving, id)
			}
		}
		if len(leaving) > 0 {
			select {
			case <-time.After(time.Duration(s.drain.Load())):
			case <-ctx.Done():
			}
		}
		for _, id := range leaving {
			s.active.Delete(id)
		}
	}
	o.Lost = func(error) { s.losses.Add(1); s.active.Clear() }
	s.Client, s.address = placementclient.New(o), o.Address
	s.SetTypes(types)
	s.stop = run(w.tb, s.Client)
	return s
}

// hosts starts sidecars that host actorType, and waits until all know each other.
func (w *world) hosts(n int) []*sidecar {
	var all []*sidecar
	for range n {
		all = append(all, w.start("", time.Millisecond, actorType))
	}
	for _, s := range all {
		require.NoError(w.tb, s.WaitReady(w.tb.Context()))
	}
	time.Sleep(100 * time.Millisecond)
	return all
}

// activate activates those of n actors that the sidecar owns, and returns their ids.
func (s *sidecar) activate(n int) []string {
	var ids []string
	for i := range n {
		if id := fmt.Sprint(i); s.Owns(actorType, id) {
			s.active.Store(id, nil)
			ids = append(ids, id)
		}
	}
	return ids
}

func (s *sidecar) isActive(id string) bool {
	_, ok := s.active.Load(id)
	return ok
}
