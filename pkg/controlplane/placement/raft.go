package placement

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// peerTimeout limits how long another replica may take to connect and to respond.
const peerTimeout = 5 * time.Second

// startRaft starts raft. The caller must call end after it has shut raft down.
func startRaft(ctx context.Context, o *options, layer *peerLayer, health *service.Health, log *slog.Logger) (r *raft.Raft, end func(), err error) {
	self, _ := o.self()
	logger := raftLogger(log)
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: layer, MaxPool: len(o.peers), Timeout: peerTimeout, Logger: logger,
	})
	store, end, err := openLog(ctx, o.logPath, health, log)
	if err != nil {
		return nil, nil, errors.Join(err, transport.Close())
	}
	defer func() {
		if err != nil {
			end()
			err = errors.Join(err, transport.Close())
		}
	}()
	snapshots := raft.NewDiscardSnapshotStore()

	c := raft.DefaultConfig()
	c.LocalID, c.Logger = self.ID, logger
	// The log only contains elections, so it stays short and needs no snapshots.
	c.SnapshotThreshold = math.MaxUint64
	// With the default of 1 s, the election after a crash can outlast the leases of the sidecars.
	c.HeartbeatTimeout, c.ElectionTimeout = c.LeaderLeaseTimeout, c.LeaderLeaseTimeout
	// Nothing depends on how soon followers learn about a commit.
	c.CommitTimeout = c.HeartbeatTimeout / 2
	c.ShutdownOnRemove = false // the replica may be added again
	r, err = raft.NewRaft(c, emptyFSM{}, store, store, snapshots, transport)
	if err != nil {
		return nil, nil, fmt.Errorf("start raft: %w", err)
	}
	return r, end, nil
}

// emptyFSM is raft's state machine. The replicas share no state besides the leader.
type emptyFSM struct{}

func (emptyFSM) Apply(*raft.Log) any                 { return nil }
func (emptyFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
func (emptyFSM) Restore(r io.ReadCloser) error       { return r.Close() }

// peerLayer connects the replicas. With TLS each side must have placement's certificate.
type peerLayer struct {
	net.Listener
	self raft.ServerAddress
	dial func(ctx context.Context, network, address string) (net.Conn, error)
}

func newPeerLayer(self raft.ServerAddress, l net.Listener, c *candidate, identity *security.Provider) *peerLayer {
	p := &peerLayer{self: self, dial: deadpeer.Dial}
	l = deadpeer.Listener(l)
	isPeer := func(a net.Addr) bool { return len(c.peers) > 1 && (identity != nil || c.isPeer(a)) }
	if identity == nil {
		p.Listener = newPeerListener(l, c.respondToProbe, isPeer)
		return p
	}
	server := security.ServerConfig(identity, identity.Anchors())
	server.VerifyConnection = func(state tls.ConnectionState) error {
		if got, ok := security.ConnectionID(state); !ok || got != identity.ID() {
			return fmt.Errorf("the replica is %s, not %s", got, identity.ID())
		}
		return nil
	}
	p.Listener = newPeerListener(tls.NewListener(l, server), c.respondToProbe, isPeer)
	expect := func(got security.ID) error { return security.Exactly(identity.ID())(got) }
	p.dial = (&tls.Dialer{NetDialer: deadpeer.Dialer(0), Config: security.ClientConfig(identity, identity.Anchors(), expect)}).DialContext
	return p
}

// Dial implements raft.StreamLayer.
func (p *peerLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return p.dial(ctx, "tcp", string(address))
}

// Addr returns the address in --initial-cluster, not the one that is bound.
func (p *peerLayer) Addr() net.Addr { return peerAddr(p.self) }

type peerAddr string

func (peerAddr) Network() string  { return "tcp" }
func (a peerAddr) String() string { return string(a) }

// raftLogger writes raft's messages to log. Its info messages only help to study an
// election, so they get the level debug.
func raftLogger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Output: io.Discard, Level: hclog.Off})
	l.RegisterSink(sink{telemetry.Scope(log, "dapr.placement.raft")})
	return l
}

type sink struct{ log *slog.Logger }

func (s sink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	if level >= hclog.Warn {
		// Raft's errors concern other replicas; this one continues.
		to = slog.LevelWarn
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	s.log.Log(context.Background(), to, msg, args...)
}
