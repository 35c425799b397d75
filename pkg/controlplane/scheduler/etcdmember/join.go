package etcdmember

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// A member without data sends its Peer to the others. One that runs adds it to the cluster, and responds with all
// members. So the first start, a step from one member to three, and a lost disk are the same case. With etcd's
// static list, two new members would found a second cluster beside the one that has the jobs.
const (
	joinMethod   = http.MethodPut // a web page cannot send it unasked
	joinPath     = "/scheduler/v1/join"
	membersPath  = "/members" // etcd's own
	statusNoData = http.StatusConflict
	joinPause    = 200 * time.Millisecond
	maxJoinSize  = 64 << 10
	// maxJoining is how many members may catch up at once.
	maxJoining = 8
	// promoteTimeout is short, because etcd silently drops a change of members while another one is under way.
	promoteTimeout = 2 * time.Second
)

var errNoData = errors.New("it has no data either")

func (c *Config) peerClient() *http.Client {
	transport := &http.Transport{DisableKeepAlives: true}
	if c.Identity != nil {
		transport.TLSClientConfig = security.ClientConfig(c.Identity, c.Identity.Anchors(), security.Exactly(c.Identity.ID()))
	}
	return &http.Client{Transport: transport, Timeout: 2 * callTimeout}
}

// findCluster returns the members of the cluster to join, or only this one if it is to found the cluster. The first
// member does that when all others have responded that they have no data: one that is down may have the only copy.
func (c *Config) findCluster(ctx context.Context) ([]Peer, error) {
	client, mayFound := c.peerClient(), c.isFirst()
	var responses []string
	for _, peer := range c.Peers {
		if peer.Name == c.Name {
			continue
		}
		cluster, err := c.ask(ctx, client, peer)
		if err == nil {
			return cluster, nil
		}
		mayFound = mayFound && errors.Is(err, errNoData)
		responses = append(responses, fmt.Sprintf("%s: %v", peer.Name, err))
	}
	if mayFound {
		return []Peer{c.self()}, nil
	}
	return nil, fmt.Errorf("this etcd member has no data, and waits to join the others (%s)", strings.Join(responses, "; "))
}

func (c *Config) ask(ctx context.Context, client *http.Client, peer Peer) (cluster []Peer, err error) {
	body, err := json.Marshal(c.self())
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, joinMethod, peer.URL+joinPath, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxJoinSize))
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode == statusNoData:
		return nil, errNoData
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%.300q", bytes.TrimSpace(body))
	case json.Unmarshal(body, &cluster) != nil || len(cluster) < 2:
		return nil, errors.New("it is not a scheduler")
	}
	return cluster, nil
}

func (m *Member) serveJoin(w http.ResponseWriter, r *http.Request) {
	var peer Peer
	err := json.NewDecoder(io.LimitReader(r.Body, maxJoinSize)).Decode(&peer)
	if err == nil {
		_, err = ParsePeers(peer.Name + "=" + peer.URL)
	}
	if err == nil && (peer.Name == m.config.Name || peer.URL == m.config.self().URL) {
		err = errors.New("it has this name or address itself")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	cluster, err := m.admit(context.WithoutCancel(r.Context()), peer)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(cluster) // after an error the peer asks again
}

// admit makes peer a member that has never run. It is a learner, so the cluster does not wait for it.
func (m *Member) admit(ctx context.Context, peer Peer) ([]Peer, error) {
	if m.server.Cfg.ForceNewCluster && !m.Promoted { // its next start would split the cluster
		return nil, errors.New("it takes no members until it is started without --etcd-force-new-cluster")
	}
	if !m.admitting.TryLock() {
		return nil, errors.New("it is adding another member")
	}
	defer m.admitting.Unlock()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	isPeer := func(member *membership.Member) bool {
		return member.Name == peer.Name || slices.Contains(member.PeerURLs, peer.URL)
	}
	members := m.server.Cluster().Members()
	known := slices.IndexFunc(members, isPeer)
	if known < 0 || members[known].IsStarted() {
		if m.server.Cluster().Version() == nil || m.server.Leader() == 0 {
			return nil, errors.New("its cluster has no leader; " + recoverHint)
		}
		if known >= 0 { // it has forgotten its log and its votes, so it must not come back under its old id
			if _, err := m.Client.MemberRemove(ctx, uint64(members[known].ID)); err != nil {
				return nil, fmt.Errorf("remove the member that has lost its data: %w", err)
			}
		}
		if _, err := m.Client.MemberAddAsLearner(ctx, []string{peer.URL}); err != nil {
			return nil, fmt.Errorf("add the member: %w", err)
		}
		m.config.Log.Info(fmt.Sprintf("%s joins etcd", peer.Name))
	}
	var cluster []Peer
	for _, member := range m.server.Cluster().Members() {
		p := Peer{Name: cmp.Or(member.Name, member.ID.String()), URL: member.PeerURLs[0]}
		if isPeer(member) {
			p = peer
		}
		cluster = append(cluster, p)
	}
	return cluster, nil
}

// whenCurrent passes a request on only when this member has applied all that the cluster has committed. A new member
// takes its id from any other's list of members. One that is still replaying the log would give it a former id, under
// which the cluster never accepts it.
func (m *Member) whenCurrent(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		if err := m.server.LinearizableReadNotify(ctx); err != nil {
			http.Error(w, "its list of members may be out of date: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// promote gives a new member its vote, once it has caught up.
func (m *Member) promote(ctx context.Context) error {
	for m.server.IsLearner() {
		call, cancel := context.WithTimeout(ctx, promoteTimeout)
		_, err := m.server.PromoteMember(call, uint64(m.server.MemberID()))
		cancel()
		if err != nil {
			m.config.Wait(fmt.Errorf("this etcd member is catching up with the others: %w", err))
		}
		if !backoff.Sleep(ctx, joinPause) {
			return ctx.Err()
		}
	}
	return nil
}

// updateURL stores the present address of a single member, at which later members will call it.
func (m *Member) updateURL(ctx context.Context) error {
	members, want := m.server.Cluster().Members(), []string{m.config.self().URL}
	if len(members) != 1 || slices.Equal(members[0].PeerURLs, want) {
		return nil
	}
	if _, err := m.Client.MemberUpdate(ctx, uint64(members[0].ID), want); err != nil {
		return fmt.Errorf("change the address of the etcd member: %w", err)
	}
	return nil
}
