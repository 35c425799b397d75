package etcdmember

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// When the replicas are scaled down, all of them may be told to stop at once, and only the first comes back. Alone, it
// would have no majority, and might lack the last writes. So a surplus member keeps its etcd running until the first one
// has removed it. Removals go through etcd's log, and the last one needs the first member's vote, so that has every write.
const (
	leaveMethod   = http.MethodPut
	leavePath     = "/scheduler/v1/leave/" // and the id of the member that asks, in hex
	statusRemoved = http.StatusGone
	leavePause    = 500 * time.Millisecond
	// shrinkTime is how long the first member delays its own end for the others. They can wait for its next start.
	shrinkTime = 15 * time.Second
)

var errRemoved = errors.New("the other members have removed this one")

// depart runs when the process ends, before etcd stops. It reports whether the member has left the cluster for good.
func (m *Member) depart(ctx context.Context) bool {
	c := m.config
	if c.Wanted == nil || m.Alone() {
		return false
	}
	wanted, err := c.Wanted(ctx)
	switch {
	case err != nil:
		c.Log.Warn("This scheduler stays a member of etcd, because the number of replicas is unknown", "error", err)
	case c.isFirst():
		m.shrinkBeforeEnd(ctx, wanted)
	case c.isSurplus(wanted, c.Name):
		return m.leave(ctx)
	}
	return false
}

func (c *Config) isFirst() bool { return c.Peers[0].Name == c.Name }

// isSurplus reports whether a member is to leave. One that has never run has no name, and may be any but the first.
func (c *Config) isSurplus(wanted []string, name string) bool {
	if !slices.Contains(wanted, c.Peers[0].Name) {
		return false
	}
	if name == "" {
		return len(wanted) == 1
	}
	return !slices.Contains(wanted, name)
}

// leave waits until the first member has removed this one, or until this one is wanted again.
func (m *Member) leave(ctx context.Context) bool {
	c := m.config
	for last := ""; ; {
		err := m.askToLeave(ctx)
		if err == nil {
			return true
		}
		if err.Error() != last {
			last = err.Error()
			c.Log.Info(fmt.Sprintf("This scheduler is scaled down, and runs until %s has removed it from etcd", c.Peers[0].Name), "reason", err)
		}
		if !backoff.Sleep(ctx, leavePause) {
			return false
		}
		if wanted, err := c.Wanted(ctx); err == nil && !c.isSurplus(wanted, c.Name) {
			return false
		}
	}
}

// askToLeave returns nil if this member is no longer part of the first one's cluster.
func (m *Member) askToLeave(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, leaveMethod, m.config.Peers[0].URL+leavePath+m.server.MemberID().String(), http.NoBody)
	if err != nil {
		return err
	}
	resp, err := m.config.peerClient().Do(req)
	if err != nil {
		return errors.Unwrap(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == statusRemoved {
		return nil
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, maxJoinSize)) // a part of it will do
	return fmt.Errorf("%.300q", bytes.TrimSpace(reason))
}

// serveLeave removes the members that Config.Wanted lacks, whoever asks.
func (m *Member) serveLeave(w http.ResponseWriter, r *http.Request) {
	id, err := strconv.ParseUint(r.PathValue("id"), 16, 64)
	if err != nil {
		http.Error(w, "the id of a member has up to 16 hex digits", http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), shrinkTime)
	defer cancel()
	if !m.server.IsIDRemoved(id) {
		var wanted []string
		if wanted, err = m.config.Wanted(ctx); err == nil {
			err = m.shrink(ctx, wanted, id)
		}
	}
	if !m.server.IsIDRemoved(id) {
		http.Error(w, cmp.Or(err, errors.New("it has not removed this member")).Error(), http.StatusServiceUnavailable)
		return
	}
	// Only with the next write does etcd put on disk that the removal is committed.
	if _, err := m.Client.Delete(ctx, leavePath); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(statusRemoved)
}

// shrinkBeforeEnd spares the surplus members the wait for this one's next start.
func (m *Member) shrinkBeforeEnd(ctx context.Context, wanted []string) {
	ctx, cancel := context.WithTimeout(ctx, shrinkTime)
	defer cancel()
	for err := m.shrink(ctx, wanted, 0); err != nil; err = m.shrink(ctx, wanted, 0) {
		if !backoff.Sleep(ctx, joinPause) {
			m.config.Log.Warn("The schedulers that are scaled down are still members of etcd", "error", err)
			return
		}
	}
}

// shrink removes the surplus members. waiting is the id of one that is known to run until then, or 0.
func (m *Member) shrink(ctx context.Context, wanted []string, waiting uint64) error {
	if !m.admitting.TryLock() {
		return errors.New("it is changing the members")
	}
	defer m.admitting.Unlock()
	for {
		surplus := slices.DeleteFunc(m.server.Cluster().Members(), func(member *membership.Member) bool {
			return !m.config.isSurplus(wanted, member.Name)
		})
		if len(surplus) == 0 {
			return nil
		}
		if err := m.removeOne(ctx, surplus, waiting); err != nil {
			return err
		}
	}
}

// removeOne removes the surplus member whose vote is least certain, if the rest then have a majority.
func (m *Member) removeOne(ctx context.Context, surplus []*membership.Member, waiting uint64) error {
	if err := m.takeLead(ctx); err != nil {
		return err
	}
	voters := slices.DeleteFunc(m.server.Cluster().Members(), func(member *membership.Member) bool { return member.IsLearner })
	certainty := make(map[uint64]int) // only of the voters that respond
	for _, voter := range voters {
		switch id := uint64(voter.ID); {
		case id == waiting:
			certainty[id] = 2
		case voter.ID == m.server.MemberID() || m.config.isCurrent(ctx, voter):
			certainty[id] = 1
		}
	}
	next := slices.MinFunc(surplus, func(a, b *membership.Member) int {
		return cmp.Compare(certainty[uint64(a.ID)], certainty[uint64(b.ID)])
	})
	delete(certainty, uint64(next.ID))
	if !next.IsLearner && len(certainty) <= (len(voters)-1)/2 {
		return fmt.Errorf("without %s, too few of its members would respond", next.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	name := cmp.Or(next.Name, next.PeerURLs[0])
	if _, err := m.Client.MemberRemove(ctx, uint64(next.ID)); err != nil {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	m.config.Log.Info(name + " has left etcd")
	return nil
}

// takeLead makes this member etcd's leader, which a learner cannot become. Another leader could stop after its own
// removal, before this member has learned that it is committed.
func (m *Member) takeLead(ctx context.Context) error {
	leader, self := m.server.Leader(), m.server.MemberID()
	if leader == self {
		return nil
	}
	if leader == 0 {
		return errors.New("its cluster has no leader")
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	if err := m.server.MoveLeader(ctx, uint64(leader), uint64(self)); err != nil {
		return fmt.Errorf("become the leader of etcd: %w", err)
	}
	return nil
}

// isCurrent reports whether another member runs, and has all that the cluster has committed.
func (c *Config) isCurrent(ctx context.Context, member *membership.Member) bool {
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, member.PeerURLs[0]+membersPath, http.NoBody)
	if err != nil {
		return false
	}
	resp, err := c.peerClient().Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// explainStop returns errRemoved if that is why etcd has stopped by itself, as it does in a member that was down when
// the replicas were scaled down. Otherwise it returns failure.
func (m *Member) explainStop(ctx context.Context, failure error) error {
	if m.config.Wanted == nil || m.config.isFirst() {
		return failure
	}
	ctx, cancel := context.WithTimeout(ctx, 2*shrinkTime)
	defer cancel()
	for m.askToLeave(ctx) != nil {
		if !backoff.Sleep(ctx, leavePause) {
			return failure
		}
	}
	return errRemoved
}

func (c *Config) removedDir() string { return filepath.Join(c.dataDir(), "removed") }

// setDataAside lets a removed member join again as a new one. If it did not ask to leave, its data may have writes that
// the others lost in a recovery, so that is not deleted.
func (c *Config) setDataAside() error {
	err := os.RemoveAll(c.removedDir())
	if err == nil {
		err = atomicfile.Rename(filepath.Join(c.dataDir(), "member"), c.removedDir())
	}
	if err != nil {
		return fmt.Errorf("%w, and its data is in the way; delete %s: %w", errRemoved, c.dataDir(), err)
	}
	return nil
}

// deleteData runs after the member has left, and etcd has stopped.
func (c *Config) deleteData() {
	if err := cmp.Or(c.setDataAside(), os.RemoveAll(c.removedDir())); err != nil {
		c.Log.Warn("This scheduler has left etcd, but cannot delete its copy of the jobs", "error", err)
		return
	}
	c.Log.Info(fmt.Sprintf("This scheduler has left etcd and deleted its copy of the jobs, all of which %s has", c.Peers[0].Name))
}
