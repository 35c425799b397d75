package workflows

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/flows"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// TestKillBetweenEveryTwoWrites runs a workflow twice for each of its writes to the store and the scheduler. One run
// is held before that write, and the other after it, without the response. Then the sidecar is killed, which for each
// run is a kill at its own point. A new sidecar must finish all of them unasked.
func TestKillBetweenEveryTwoWrites(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	// The fan-out needs several transactions.
	const operations = 8
	plan := flows.Plan{
		{Chain: 1}, {Anew: true}, {FanOut: operations}, {Timer: time.Millisecond}, {Event: "approval"}, {Children: []flows.Plan{{{Chain: 1}}}},
	}
	c, sidecar := rig.NewCluster(t, 1), new(rig.Node)
	gate := &killGate{runs: make(map[string]*killRun)}
	g := c.Join(sidecar)
	g.Home = t.TempDir()
	g.Args[slices.Index(g.Args, "--scheduler-host-address")+1] = gate.scheduler(t, c.Schedulers[0].Address)
	limitedStore(t, &g, operations, gate.store)
	first := rig.StartSidecar(t, "shop", g)
	client := followPlans(first)

	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	require.NoError(t, client.Run(ctx, "warm", flows.Plan{{Timer: time.Millisecond}}))
	whole := gate.add(0, false)
	require.NoError(t, client.Run(ctx, whole.name, plan))
	// How results share a transaction differs from run to run, and some writes follow the end.
	writes := int(whole.writes.Load()) + 2
	var runs []*killRun
	for i := range 2 * writes {
		r := gate.add(1+i/2, i%2 == 1)
		runs = append(runs, r)
		running.Go(func() {
			assert.NoError(t, client.Run(ctx, r.name, plan))
			r.ended.Store(true)
		})
	}
	var held []string
	for _, r := range runs {
		c.Await(r.name+" is held or has ended", func() bool { return r.heldAt.Load() != nil || r.ended.Load() })
		if at := r.heldAt.Load(); at != nil {
			held = append(held, r.name+": "+*at)
		}
	}
	t.Logf("%d runs are held:\n%s", len(held), strings.Join(held, "\n"))
	require.Contains(t, strings.Join(held, ""), "Transact")
	require.Contains(t, strings.Join(held, ""), "ScheduleJob")

	first.Kill()
	gate.open.Store(true)
	killed := time.Now()
	rig.StartSidecar(t, "shop", g)
	running.Wait()
	t.Logf("all have ended %s after the kill", time.Since(killed).Round(time.Millisecond))
}

// killRun is an instance with its children.
type killRun struct {
	name string
	// at is the number of the write at which it is held; with after, that write takes effect.
	at    int32
	after bool

	writes atomic.Int32
	heldAt atomic.Pointer[string] // the method
	ended  atomic.Bool
}

// killGate stands between the sidecar and both the store and the scheduler.
type killGate struct {
	open atomic.Bool
	mu   sync.Mutex
	runs map[string]*killRun
}

var killRunName = regexp.MustCompile(`(before|after)-write-\d\d\d`)

// add returns a run that is held at a write, counted from 1, or at none for 0.
func (g *killGate) add(at int, after bool) *killRun {
	r := &killRun{name: fmt.Sprintf("before-write-%03d", at), at: int32(at), after: after}
	if after {
		r.name = fmt.Sprintf("after-write-%03d", at)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.runs[r.name] = r
	return r
}

// write does a write, unless its run is held. A held write waits until the sidecar gives up or ends.
func (g *killGate) write(ctx context.Context, method string, request proto.Message, do func() error) error {
	data, err := proto.Marshal(request)
	if err != nil {
		return err
	}
	g.mu.Lock()
	r := g.runs[string(killRunName.Find(data))]
	g.mu.Unlock()
	if r == nil || g.open.Load() {
		return do()
	}
	switch n := r.writes.Add(1); {
	case r.at == 0 || n < r.at:
		return do()
	case n == r.at:
		if r.after {
			_ = do() // the sidecar does not learn the result
		}
		r.heldAt.Store(&method)
	}
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

// store is an interceptor for the pluggable store.
func (g *killGate) store(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (res any, err error) {
	switch req.(type) {
	case *componentsv1.TransactionalStateRequest, *componentsv1.SetRequest, *componentsv1.BulkSetRequest, *componentsv1.DeleteRequest:
		err = g.write(ctx, info.FullMethod, req.(proto.Message), func() (err error) {
			res, err = handle(ctx, req)
			return err
		})
		return res, err
	}
	return handle(ctx, req)
}

// scheduler returns the address of a proxy for the scheduler. An empty message keeps the fields of any other.
func (g *killGate) scheduler(t *testing.T, address string) string {
	t.Helper()
	conn, err := flows.Dial(address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, in grpc.ServerStream) error {
		ctx := in.Context()
		method, _ := grpc.Method(ctx)
		switch method {
		case schedulerv1.Scheduler_WatchHosts_FullMethodName: // the response would lead the sidecar past the proxy
			return status.Error(codes.Unimplemented, "use this address")
		case schedulerv1.Scheduler_WatchJobs_FullMethodName:
			out, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
			if err != nil {
				return err
			}
			go killForward(out.SendMsg, in.RecvMsg)
			return killForward(in.SendMsg, out.RecvMsg)
		}
		req, res := new(emptypb.Empty), new(emptypb.Empty)
		if err := in.RecvMsg(req); err != nil {
			return err
		}
		do := func() error { return conn.Invoke(ctx, method, req, res) }
		var err error
		if strings.Contains(method, "/Get") || strings.Contains(method, "/List") {
			err = do()
		} else {
			err = g.write(ctx, method, req, do)
		}
		if err != nil {
			return err
		}
		return in.SendMsg(res)
	}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

func killForward(send, receive func(any) error) error {
	for {
		m := new(emptypb.Empty)
		if err := receive(m); err != nil {
			return err
		}
		if err := send(m); err != nil {
			return err
		}
	}
}
