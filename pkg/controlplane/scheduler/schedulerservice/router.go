package schedulerservice

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/disk"
)

const (
	// leaderPart is the part of the service's health that is ready when there is a leader.
	leaderPart = "leader"
	// leaderTimeout is how long a call waits for a leader.
	leaderTimeout = 15 * time.Second
)

var (
	errStopping      = status.Error(codes.Unavailable, "this scheduler is stopping; try again")
	errDeposed       = status.Error(codes.Unavailable, "this scheduler's term has ended; try again")
	errLeaderChanged = status.Error(codes.Unavailable, "the scheduler's leader has changed; try again")
)

// A router takes each call to the leader, which may be this replica.
type router struct {
	process  *service.Process
	self     etcdstore.Candidate
	identity *security.Provider // nil without TLS
	leads    prometheus.Gauge
	// holdsLease is store.Leads.
	holdsLease func() bool

	current  atomic.Pointer[route]
	replicas atomic.Pointer[replicas]
	stopped  chan struct{}
}

// A route is what a replica knows of the leader for some time.
type route struct {
	reason error // why there is no leader
	leader etcdstore.Candidate
	conn   *grpc.ClientConn // to a leader that is another replica
	ended  chan struct{}
}

func (r *route) isLocal() bool { return r.reason == nil && r.conn == nil }

// patience is how long a call waits for a leader. A full disk lasts, and the caller should learn of it before it gives up.
func (r *route) patience() time.Duration {
	if disk.IsFull(r.reason) {
		return 0
	}
	return leaderTimeout
}

func newRouter(p *service.Process, self etcdstore.Candidate, identity *security.Provider) *router {
	r := &router{
		process: p, self: self, identity: identity, stopped: make(chan struct{}),
		leads: prometheus.NewGauge(prometheus.GaugeOpts{Name: "dapr_scheduler_leader", Help: "1 on the leader, else 0."}),
	}
	p.Metrics.MustRegister(r.leads)
	r.replicas.Store(&replicas{ended: make(chan struct{})})
	r.wait(errors.New("no leader is elected yet"))
	return r
}

// set ends the calls to the leader before. The election makes one call at a time.
func (r *router) set(next *route) {
	next.ended = make(chan struct{})
	if old := r.current.Swap(next); old != nil {
		close(old.ended)
		if old.conn != nil {
			old.conn.Close()
		}
	}
	if next.isLocal() {
		r.leads.Set(1)
	} else {
		r.leads.Set(0)
	}
	if next.reason != nil {
		r.process.Health.Set(leaderPart, next.reason.Error())
	} else {
		r.process.Health.Set(leaderPart, "")
	}
}

func (r *router) wait(reason error) { r.set(&route{reason: reason}) }

func (r *router) lead() {
	r.process.Log.Info("This scheduler is the leader")
	r.set(&route{leader: r.self})
}

func (r *router) follow(leader etcdstore.Candidate) {
	r.process.Log.Info(fmt.Sprintf("This scheduler follows %q at %s", leader.ID, leader.Address))
	credentials := insecure.NewCredentials()
	if r.identity != nil {
		credentials = r.identity.ClientCredentials(security.Exactly(r.identity.ID()))
	}
	conn, err := grpc.NewClient("passthrough:///"+leader.Address, deadpeer.FollowDNS(net.DefaultResolver, leader.Address),
		grpc.WithTransportCredentials(deadpeer.Credentials(credentials)), grpc.WithNoProxy(), grpc.WithDefaultCallOptions(schedulerapi.LargeAnswers()))
	if err != nil {
		r.wait(fmt.Errorf("the leader %q has the address %q: %w", leader.ID, leader.Address, err))
		return
	}
	r.set(&route{leader: leader, conn: conn})
}

func (r *router) stop() { close(r.stopped) }

// find waits for a leader. A call that was forwarded waits for this replica to lead, so that it cannot go in circles.
func (r *router) find(ctx context.Context) (*route, error) {
	if r.forFormerLeader(ctx) {
		return nil, errLeaderChanged
	}
	var timeout <-chan time.Time
	for {
		route := r.current.Load()
		if route.isLocal() && !r.holdsLease() {
			// It would deny that a job of the next leader exists, and a sidecar would then drop that job's firing.
			return nil, errDeposed
		}
		if route.isLocal() || route.reason == nil && !r.fromReplica(ctx) {
			return route, nil
		}
		if timeout == nil {
			timeout = time.After(route.patience())
		}
		select {
		case <-route.ended:
		case <-timeout:
			if route.reason == nil {
				return nil, status.Error(codes.Unavailable, "another scheduler has taken over; try again")
			}
			return nil, status.Errorf(codes.Unavailable, "the scheduler has no leader: %v", route.reason)
		case <-r.stopped:
			return nil, errStopping
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// awaitLeader waits, at most for leaderTimeout, while this replica follows a leader that it cannot reach. A leader that
// has died stays elected until its lease ends.
func (r *router) awaitLeader(ctx context.Context) {
	conn := r.current.Load().conn
	if conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for { // the next route shuts the connection down
		conn.Connect()
		state := conn.GetState()
		if state == connectivity.Ready || state == connectivity.Shutdown || !conn.WaitForStateChange(ctx, state) {
			return
		}
	}
}

// explain replaces the error of a call that ended because its connection was closed.
func (r *route) explain(err error) error {
	select {
	case <-r.ended:
		if status.Code(err) == codes.Canceled {
			return errLeaderChanged
		}
	default:
	}
	return err
}

// unary serves or forwards a call. An Empty can stand for any message, because it keeps the fields that it does not know.
func (r *router) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	route, err := r.find(ctx)
	if err != nil {
		return nil, err
	}
	if route.isLocal() {
		return handler(ctx, req)
	}
	response := &emptypb.Empty{}
	return response, route.explain(route.conn.Invoke(onBehalf(ctx, route.leader), info.FullMethod, req, response))
}

// stream serves or forwards WatchJobs.
func (r *router) stream(server any, call grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if info.FullMethod == schedulerv1.Scheduler_WatchHosts_FullMethodName {
		return handler(server, call)
	}
	route, err := r.find(call.Context())
	if err != nil {
		return err
	}
	if route.isLocal() {
		return handler(server, call)
	}
	leader, err := route.conn.NewStream(onBehalf(call.Context(), route.leader), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, info.FullMethod)
	if err != nil {
		return route.explain(err)
	}
	go func() { // it ends with the call; the other direction sees every error too
		if errors.Is(pipe(call.RecvMsg, leader.SendMsg), io.EOF) {
			_ = leader.CloseSend()
		}
	}()
	if header, _ := leader.Header(); capability.TakesBack.Offered(header) { // RecvMsg has the error
		_ = call.SetHeader(capability.TakesBack.Offer("true")) // the stream works without it
	}
	if err := pipe(leader.RecvMsg, call.SendMsg); !errors.Is(err, io.EOF) {
		return route.explain(err)
	}
	return nil
}

func pipe(receive, send func(any) error) error {
	for {
		message := &emptypb.Empty{}
		if err := receive(message); err != nil {
			return err
		}
		if err := send(message); err != nil {
			return err
		}
	}
}
