package placement

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// A replica without a raft log does not know whether the others already have a group. If it
// started one with its own --initial-cluster while the others still run with an older list,
// there could be two leaders. So it probes the others first, and starts a group only if most
// replicas of the list have none either. The leader adds replicas; see reconcile.

const (
	// probeInterval is how often a replica without a leader probes the others.
	probeInterval = 250 * time.Millisecond
	// maxProbe limits a probe and its response, in bytes.
	maxProbe = 4 << 10
)

// probe asks a replica about its raft group.
type probe struct {
	// ID is the name of the replica that asks.
	ID raft.ServerID `json:"id"`
}

// probeResponse is the response to a probe.
type probeResponse struct {
	// Group is set if the replica is in a group, and Member if the group contains the
	// replica that asks.
	Group  bool `json:"group"`
	Member bool `json:"member"`
}

// sendProbe probes one replica.
func sendProbe(layer *peerLayer, address raft.ServerAddress, p probe) (a probeResponse, err error) {
	conn, err := layer.Dial(address, peerTimeout)
	if err != nil {
		return a, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(peerTimeout)); err != nil {
		return a, err
	}
	text, err := json.Marshal(p)
	if err != nil {
		return a, err
	}
	if _, err := conn.Write(append([]byte{probeMark}, text...)); err != nil {
		return a, err
	}
	err = json.NewDecoder(io.LimitReader(conn, maxProbe)).Decode(&a)
	return a, err
}

// bootstrap probes the other replicas whenever there is no leader, until the context ends.
func (c *candidate) bootstrap(ctx context.Context, self raft.ServerID) {
	for {
		if _, leader := c.raft.LeaderWithID(); leader == "" {
			c.probeOthers(self)
		}
		if !backoff.Sleep(ctx, probeInterval) {
			return
		}
	}
}

func (c *candidate) probeOthers(self raft.ServerID) {
	var (
		wg        sync.WaitGroup
		mu        sync.Mutex
		responses []probeResponse
	)
	for _, p := range c.peers {
		if p.ID == self {
			continue
		}
		wg.Go(func() {
			a, err := sendProbe(c.layer, p.Address, probe{self})
			if err != nil {
				c.log.Debug(fmt.Sprintf("replica %q does not respond: %v", p.ID, err))
				return
			}
			mu.Lock()
			defer mu.Unlock()
			responses = append(responses, a)
		})
	}
	wg.Wait()
	group := slices.ContainsFunc(responses, func(a probeResponse) bool { return a.Group })
	member := slices.ContainsFunc(responses, func(a probeResponse) bool { return a.Member })
	if c.waiting.Swap(group && !member) != (group && !member) {
		c.updateHealth()
	}
	if group || c.hasGroup() || len(responses)+1 <= len(c.peers)/2 {
		return
	}
	// All replicas start with the same list, so several of them may do this.
	err := c.raft.BootstrapCluster(raft.Configuration{Servers: c.peers}).Error()
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) && !errors.Is(err, raft.ErrRaftShutdown) {
		c.log.Warn("starting a raft group failed: " + err.Error())
	}
}

func (c *candidate) hasGroup() bool { return len(c.members()) > 0 }

// members returns the replicas in the raft group, or nil. A single replica is a group of its own.
func (c *candidate) members() []raft.Server {
	if c.raft == nil {
		return c.peers
	}
	f := c.raft.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

// respondToProbe fails as long as raft has not started.
func (c *candidate) respondToProbe(p probe) (a probeResponse, ok bool) {
	select {
	case <-c.started:
	default:
		return a, false
	}
	members := c.members()
	return probeResponse{
		Group:  len(members) > 0,
		Member: slices.ContainsFunc(members, func(s raft.Server) bool { return s.ID == p.ID }),
	}, true
}
