package placement

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/security"
)

// directory holds the sidecars that are connected to the leader, by namespace. Its
// methods never block: each member has a queue of orders. It is safe for concurrent use.
type directory struct {
	id             string
	timeout        time.Duration // of each phase of a round
	coalesceWindow time.Duration
	replication    int64
	log            *slog.Logger
	metrics        *metrics

	// hostTimeout is how long a sidecar with a lease may be silent.
	hostTimeout time.Duration
	// resumable is set if the next leader will wait for the leases of this one.
	resumable bool
	// oneMachine is Options.OneMachine.
	oneMachine bool
	// replicated is set if another replica may take the lead before this one notices.
	replicated bool
	// stopping is set when this replica has been asked to stop.
	stopping atomic.Bool

	mu         sync.Mutex
	leading    bool
	leader     string // empty if unknown
	streams    map[*member]struct{}
	namespaces map[string]*namespace
	since      time.Time   // when this replica became the leader
	awaiting   *time.Timer // runs while a new leader waits for hosts
	confirmed  time.Time   // when a majority last knew no other leader
}

func newDirectory(o *options, log *slog.Logger, m *metrics) *directory {
	return &directory{
		id: o.id, timeout: o.disseminateTimeout, coalesceWindow: o.coalesceWindow, replication: o.replication, log: log, metrics: m,
		hostTimeout: cmp.Or(o.keepaliveTime+o.keepaliveTimeout, defaultKeepaliveTime+defaultKeepaliveTimeout),
		resumable:   o.kubernetes || len(o.peers) > 1, replicated: len(o.peers) > 1,
		streams: make(map[*member]struct{}), namespaces: make(map[string]*namespace),
	}
}

// member is the stream of one sidecar.
type member struct {
	// orders are the messages to send.
	orders chan *placementv1.PlacementOrder
	// ended is closed when the stream must end with err.
	ended chan struct{}
	err   error
	// hello is nil for a sidecar that speaks only Dapr's protocol, and has no lease.
	hello *placementapi.Hello

	// The directory's mutex guards the following fields.

	ns   *namespace        // nil before the first report
	host *placementv1.Host // the last report
	// noAcks is set for old sidecars, which do not acknowledge orders. Each of their reports
	// counts as an acknowledgement.
	noAcks bool
	// hasTables is set after the first complete round.
	hasTables bool
	// round is nil between its rounds.
	round *round
	// sent has the last tables that it has got. base is the version of the last valid ones.
	sent *updates
	base uint64
	// wanted is set while a change waits to begin a round with it. It gets no other round then.
	wanted bool

	// serves is set if the sidecar may be serving actors under its lease.
	serves  bool
	heard   time.Time // its first report or its last heartbeat
	silence *time.Timer
	// acknowledged is the version of the last tables that it has acknowledged.
	acknowledged uint64
	// heartbeat is the version of a heartbeat that has no response yet.
	heartbeat *uint64
	// standing is nil for a sidecar that takes no checks of its reachability. It is set before the first report.
	standing *standing
}

// queue is the size of a member's queue. A round sends three orders, and a member that
// acknowledges them is at most one order behind.
const queue = 12

// connect registers a new stream. It fails if this replica is not the leader.
func (d *directory) connect(hello *placementapi.Hello) (*member, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.leading {
		return nil, d.notLeader()
	}
	m := &member{hello: hello, orders: make(chan *placementv1.PlacementOrder, queue), ended: make(chan struct{})}
	d.streams[m] = struct{}{}
	return m, nil
}

func (d *directory) notLeader() error {
	who := "no leader is elected yet"
	if d.leader != "" && d.leader != d.id {
		who = fmt.Sprintf("the leader is %q", d.leader)
	}
	return status.Errorf(codes.FailedPrecondition, "placement %q is not a leader: %s", d.id, who)
}

// receive handles a message of a sidecar. caller is the identity in its certificate, or nil
// without TLS.
func (d *directory) receive(m *member, h *placementv1.Host, caller *security.ID) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.streams[m]; !ok {
		return nil // the stream is ending
	}
	if h.GetOperation() == placementapi.Heartbeat && m.hello != nil && m.host != nil {
		m.heard, m.heartbeat = time.Now(), new(h.GetVersion())
		d.renew(m)
		return nil
	}
	if h.GetOperation() == placementapi.Found && m.standing != nil && m.host != nil {
		finding, err := placementapi.ReadFinding(h)
		if err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		m.ns.found(m, finding)
		return nil
	}
	return d.receiveDaprs(m, h, caller)
}

// receiveDaprs handles the messages of Dapr's protocol: reports and acknowledgements.
func (d *directory) receiveDaprs(m *member, h *placementv1.Host, caller *security.ID) error {
	switch op := h.GetOperation(); op {
	case placementv1.HostOperation_REPORT, placementv1.HostOperation_UNKNOWN:
		if op == placementv1.HostOperation_UNKNOWN && h.Version != nil {
			return status.Error(codes.InvalidArgument, "the message has a version but no operation")
		}
		if err := validate(h, caller); err != nil {
			return err
		}
		if m.host != nil && (m.host.GetNamespace() != h.GetNamespace() || m.host.GetId() != h.GetId()) {
			return status.Errorf(codes.InvalidArgument, "this stream belongs to app %q in namespace %q: open a new stream for another app", m.host.GetId(), m.host.GetNamespace())
		}
		old := m.host != nil && m.noAcks
		d.report(m, h)
		if old {
			m.ns.acknowledged(m)
		}
		return nil
	case placementv1.HostOperation_LOCK, placementv1.HostOperation_UPDATE, placementv1.HostOperation_UNLOCK:
		switch {
		case h.Version == nil:
			return status.Errorf(codes.InvalidArgument, "the acknowledgement of %s has no version", op)
		case m.host == nil:
			return status.Errorf(codes.InvalidArgument, "send a report before the acknowledgement of %s", op)
		}
		m.ns.acknowledge(m, op, h.GetVersion())
		return nil
	default:
		return status.Errorf(codes.InvalidArgument, "unknown operation %d", op)
	}
}

// report stores what a sidecar hosts.
func (d *directory) report(m *member, h *placementv1.Host) {
	if m.host == nil {
		n := d.namespaces[h.GetNamespace()]
		if n == nil {
			n = &namespace{directory: d, name: h.GetNamespace(), absent: make(map[*member]struct{}), inquiries: make(map[string]*inquiry)}
			d.namespaces[n.name] = n
		}
		m.ns, m.noAcks = n, h.GetOperation() == placementv1.HostOperation_UNKNOWN && m.hello == nil
		if m.hello != nil {
			m.host = h
			n.beginLease(m)
		}
		n.members = append(n.members, m)
		if m.isAside() {
			n.inquire(h.GetId(), m.standing.aside, m)
		}
		d.log.Debug("a sidecar has connected", "namespace", h.GetNamespace(), "app", h.GetId(), "host", h.GetName(), "types", len(h.GetEntities()))
	} else if h.GetName() == m.host.GetName() && h.GetPort() == m.host.GetPort() && slices.Equal(h.GetEntities(), m.host.GetEntities()) {
		return
	}
	m.ns.changed = m.ns.changed || hasActors(m.host) || hasActors(h)
	m.host = h
	m.ns.count()
	m.ns.proceed()
}

// hasActors reports whether the sidecar hosts actors. Without a name, nobody can reach them.
func hasActors(h *placementv1.Host) bool { return len(h.GetEntities()) > 0 && h.GetName() != "" }

// leave removes a stream that has ended. stopped is set if its sidecar is known to serve no more.
func (d *directory) leave(m *member, stopped bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.remove(m)
	if m.ns != nil {
		if stopped {
			m.ns.endLease(m)
		}
		m.ns.proceed()
	}
}

// end ends a stream with an error. The caller must then call proceed.
func (d *directory) end(m *member, err error) {
	if _, ok := d.streams[m]; !ok {
		return
	}
	d.remove(m)
	m.err = err
	close(m.ended)
}

func (d *directory) remove(m *member) {
	if _, ok := d.streams[m]; !ok {
		return
	}
	delete(d.streams, m)
	if n := m.ns; n != nil {
		n.members = slices.DeleteFunc(n.members, func(o *member) bool { return o == m })
		n.changed = n.changed || hasActors(m.host)
		for _, q := range n.inquiries {
			delete(q.involved, m)
		}
		if m.round != nil {
			m.round.remove(m)
			m.round = nil
		}
		for _, r := range n.rounds {
			delete(r.waiting, m)
		}
		if m.serves {
			n.absent[m] = struct{}{}
		} else {
			n.endLease(m)
		}
		n.count()
	}
}

// lead makes this replica the leader. The directory is empty until sidecars connect.
// successor is set if sidecars may still serve with the tables of an earlier leader.
func (d *directory) lead(successor bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.leading, d.leader, d.since = true, d.id, time.Now()
	if successor {
		d.awaitHosts()
	}
}

// follow records the name of the leader, or "" if there is none.
func (d *directory) follow(leader string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.leader = leader
}

// resign ends all streams. err is sent to the sidecars; nil means that they should
// connect to another replica.
func (d *directory) resign(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.leading = false
	if d.awaiting != nil {
		d.awaiting.Stop()
		d.awaiting = nil
	}
	if d.leader == d.id {
		d.leader = ""
	}
	if err == nil {
		err = d.notLeader()
	}
	for m := range maps.Clone(d.streams) {
		d.end(m, err)
	}
	for _, n := range maps.Clone(d.namespaces) {
		n.close()
	}
}

// serveState responds to GET /placement/state.
func (d *directory) serveState(w http.ResponseWriter, _ *http.Request) {
	text, err := json.Marshal(d.state()) // protojson would write numbers as strings
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(text)
}

func (d *directory) state() *placementv1.StatePlacementTables {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &placementv1.StatePlacementTables{Tables: make(map[string]*placementv1.StatePlacementTable)}
	for name, n := range d.namespaces {
		if len(n.members) == 0 {
			continue // it only waits for leases to end
		}
		t := &placementv1.StatePlacementTable{Version: n.version}
		for _, m := range n.members {
			if !hasActors(m.host) {
				continue
			}
			h := proto.CloneOf(m.host)
			h.Operation = placementv1.HostOperation_UNKNOWN // not part of the state
			if m.isAside() {
				h.Entities = slices.DeleteFunc(h.Entities, func(t string) bool { return !n.tables.lists(t, m) })
			}
			t.Hosts = append(t.Hosts, h)
		}
		s.Tables[name] = t
	}
	return s
}
