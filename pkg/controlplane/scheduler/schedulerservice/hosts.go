package schedulerservice

import (
	"slices"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
	"github.com/hyperdapr/dapr/pkg/protocol/capability"
)

// replicas are the schedulers that take part in the election for some time.
type replicas struct {
	addresses []string // for sidecars; sorted, so that the order does not change with the leader
	ended     chan struct{}
}

// setReplicas gets one call at a time from the election.
func (r *router) setReplicas(all []etcdstore.Candidate) {
	var addresses []string
	for _, c := range all {
		if c.Broadcast != "" {
			addresses = append(addresses, c.Broadcast)
		}
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	if old := r.replicas.Load(); !slices.Equal(old.addresses, addresses) {
		r.replicas.Store(&replicas{addresses: addresses, ended: make(chan struct{})})
		close(old.ended)
	}
}

// server is the engine, but for WatchHosts, which every replica responds itself.
type server struct {
	*scheduler.Scheduler
	router *router
}

// A sidecar that follows the leader stays for leaderStay with the leader itself, and for firstResponseTimeout with a
// replica that has named no leader yet. The first keeps a sidecar that reaches only the leader from asking in a tight loop.
const leaderStay, firstResponseTimeout = time.Second, 3 * time.Second

// WatchHosts names all replicas or, with capability.LeaderOnly, the leader, and then each change. It names
// none while there is no leader.
//
// A leader that is cut off or paused cannot name its successor. So it sends the sidecars that follow the leader on
// to another replica, by ending the call. They keep using the hosts that they know meanwhile.
func (s server) WatchHosts(_ *schedulerv1.WatchHostsRequest, call schedulerv1.Scheduler_WatchHostsServer) error {
	md, _ := metadata.FromIncomingContext(call.Context())
	leaderOnly := capability.LeaderOnly.Offered(md)
	var timeout <-chan time.Time
	var sent []string
	for {
		route, all := s.router.current.Load(), s.router.replicas.Load()
		addresses := all.addresses
		if leaderOnly {
			addresses = []string{route.leader.Broadcast}
		}
		if route.reason == nil && !slices.Equal(addresses, sent) {
			sent = addresses
			response := &schedulerv1.WatchHostsResponse{}
			for _, address := range addresses {
				response.Hosts = append(response.Hosts, &schedulerv1.Host{Address: address})
			}
			if err := call.Send(response); err != nil {
				return err
			}
		}
		leadsOthers := leaderOnly && route.isLocal() && len(all.addresses) > 1
		switch {
		case route.reason == nil && !leadsOthers:
			timeout = nil
		case leadsOthers:
			timeout = time.After(leaderStay)
		case leaderOnly && sent == nil:
			timeout = time.After(min(firstResponseTimeout, route.patience()))
		case timeout == nil: // there may be an election, or this replica may be cut off
			timeout = time.After(route.patience())
		}
		select {
		case <-route.ended:
		case <-all.ended:
		case <-timeout:
			if leadsOthers {
				return status.Error(codes.Unavailable, "this scheduler leads; ask another replica, which can name its successor")
			}
			return status.Errorf(codes.Unavailable, "the scheduler has no leader: %v", route.reason)
		case <-s.router.stopped:
			return errStopping
		case <-call.Context().Done():
			return status.FromContextError(call.Context().Err()).Err()
		}
	}
}
