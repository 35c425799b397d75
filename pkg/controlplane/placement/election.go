package placement

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/security"
)

// candidate takes part in the election of the leader.
type candidate struct {
	directory *directory
	health    *service.Health
	metrics   *metrics
	log       *slog.Logger
	// successor is set if there may have been a leader before. In a cluster, a new pod cannot
	// tell a first start from a restart.
	successor bool

	layer       *peerLayer
	raft        *raft.Raft    // nil for a single replica
	started     chan struct{} // closed when raft is set, or never will be
	peers       []raft.Server // the replicas in --initial-cluster
	reconciling sync.WaitGroup
	// waiting is set while the other replicas have a group without this one. This replica
	// is ready then, so that a rolling update goes on and restarts the others with the new
	// --initial-cluster.
	waiting      atomic.Bool
	warnStranger sync.Once
}

// elect takes part in the election until the context ends. A single replica leads at once.
func elect(ctx context.Context, o *options, c *candidate, l net.Listener, identity *security.Provider) error {
	self, _ := o.self()
	c.peers, c.started = o.peers, make(chan struct{})
	c.layer = newPeerLayer(self.Address, l, c, identity)
	if o.alone() {
		// Replicas that start with a longer list must wait until this one knows the list too.
		close(c.started)
		defer c.layer.Close()
		c.lead()
		c.health.Set(leaderPart, "")
		<-ctx.Done()
		c.directory.stopping.Store(true)
		c.resign(status.Errorf(codes.Unavailable, "placement %q is shutting down", o.id))
		return nil
	}
	r, end, err := startRaft(ctx, o, c.layer, c.health, c.log)
	if err != nil {
		return err
	}
	defer end()
	c.raft = r
	c.successor = c.successor || r.LastIndex() > 0 // a log on disk
	close(c.started)
	var probing sync.WaitGroup
	defer probing.Wait()
	probingCtx, endProbing := context.WithCancel(ctx)
	defer endProbing()
	probing.Go(func() { c.bootstrap(probingCtx, self.ID) })
	return c.run(ctx)
}

func (c *candidate) run(ctx context.Context) error {
	changes := make(chan raft.Observation, 8)
	observer := raft.NewObserver(changes, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	c.raft.RegisterObserver(observer)
	defer c.raft.DeregisterObserver(observer)

	var confirming sync.WaitGroup
	confirming.Go(func() { c.confirm(ctx) })

	var known raft.ServerID
	for {
		leader := c.leader()
		c.directory.follow(string(leader))
		c.updateHealth()
		if leader != known && leader != "" {
			c.log.Info(fmt.Sprintf("the leader is %q", leader))
		} else if leader != known {
			c.log.Warn("there is no leader")
		}
		known = leader
		c.successor = c.successor || leader != "" && string(leader) != c.directory.id
		select {
		case <-ctx.Done():
			confirming.Wait() // raft does not respond after its shutdown
			return c.leave()
		case leads := <-c.raft.LeaderCh():
			// The channel may have skipped values: another replica may have led since
			// the last one. So always start with an empty directory.
			c.resign(nil)
			if leads {
				c.lead()
				c.reconciling.Go(c.reconcile)
			}
		case <-changes:
		}
	}
}

// confirm asks the other replicas again and again whether this one still leads. A leader that
// was paused or cut off must not renew leases that its successor does not wait for.
func (c *candidate) confirm(ctx context.Context) {
	ticker := time.NewTicker(c.directory.confirmationLasts() / 4)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if asked := time.Now(); c.raft.State() == raft.Leader && c.raft.VerifyLeader().Error() == nil {
			c.directory.confirm(asked)
		}
	}
}

// leader returns the replica that leads, or "". During a transfer of the leadership, a last heartbeat makes raft note the
// former leader again, and raft keeps that note for as long as its election fails.
func (c *candidate) leader() raft.ServerID {
	_, leader := c.raft.LeaderWithID()
	if c.raft.State() == raft.Candidate {
		return ""
	}
	return leader
}

func (c *candidate) updateHealth() {
	reason := ""
	if c.leader() == "" && !c.waiting.Load() {
		reason = "no leader is elected: a majority of the replicas in --initial-cluster must be able to reach each other"
	}
	c.health.Set(leaderPart, reason)
}

func (c *candidate) lead() {
	c.directory.lead(c.successor)
	c.successor = true
	c.metrics.setLeader(true)
	c.log.Info("this replica is the leader")
}

func (c *candidate) resign(err error) {
	c.metrics.setLeader(false)
	c.directory.resign(err)
}

// leave transfers the leadership, so that sidecars find a new leader at once.
func (c *candidate) leave() error {
	c.directory.stopping.Store(true)
	if c.raft.State() == raft.Leader {
		if err := c.raft.LeadershipTransfer().Error(); err != nil {
			c.log.Warn("the transfer of the leadership failed; the other replicas will elect a leader: " + err.Error())
		}
	}
	_, leader := c.raft.LeaderWithID()
	c.directory.follow(string(leader))
	c.resign(nil)
	err := c.raft.Shutdown().Error()
	c.reconciling.Wait()
	return err
}

// reconcile changes the raft group to the replicas in this leader's --initial-cluster.
func (c *candidate) reconcile() {
	const timeout = 10 * time.Second
	members := c.members()
	if members == nil {
		return // raft was shut down
	}
	for _, p := range c.peers {
		if !slices.Contains(members, p) {
			c.log.Info(fmt.Sprintf("adding replica %q at %s", p.ID, p.Address))
			if err := c.raft.AddVoter(p.ID, p.Address, 0, timeout).Error(); err != nil {
				c.log.Warn(fmt.Sprintf("adding replica %q failed: %v", p.ID, err))
			}
		}
	}
	for _, s := range members {
		if !slices.ContainsFunc(c.peers, func(p raft.Server) bool { return p.ID == s.ID }) {
			c.log.Info(fmt.Sprintf("removing replica %q", s.ID))
			if err := c.raft.RemoveServer(s.ID, 0, timeout).Error(); err != nil {
				c.log.Warn(fmt.Sprintf("removing replica %q failed: %v", s.ID, err))
			}
		}
	}
}
