package pgpool

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/network/idleconn"
)

const (
	// readOnly is the SQLSTATE with which a standby refuses a write or LISTEN.
	readOnly = "25006"
	// hostTimeout is the default of connect_timeout with several hosts. It leaves a call time for the next host.
	hostTimeout = 3 * time.Second
	// reconnectInterval is the least time between two replacements of all connections because of refused writes.
	// Without it, these would discard each new connection before a read could use it.
	reconnectInterval = time.Second
)

// followFailovers makes the pool leave a server that hangs, or is no longer the primary. given has the keywords of the
// connection string.
func (p *Pool) followFailovers(config *pgxpool.Config, given url.Values) {
	p.dialWithLimits(&config.ConnConfig.Config, given.Has("connect_timeout"))
	keepsOpen := config.ConnConfig.OnPgError
	config.ConnConfig.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		if err.Code == readOnly {
			p.SeekPrimary()
		}
		return keepsOpen(conn, err)
	}
	// After a failed ping, the connection keeps its place in the pool while pgx dials its server to cancel the ping.
	config.ShouldPing = func(ctx context.Context, params pgxpool.ShouldPingParams) bool {
		return params.IdleDuration > time.Second && isUsable(ctx, params.Conn)
	}
	config.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
		p.leaveReadOnlyServer()
		return isUsable(ctx, conn), nil
	}
	if given.Has("target_session_attrs") || config.ConnConfig.ValidateConnect != nil { // the second can come from the environment
		return
	}
	authenticate := config.BeforeConnect
	config.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		if authenticate != nil {
			if err := authenticate(ctx, c); err != nil {
				return err
			}
		}
		p.leaveReadOnlyServer()
		p.choose(ctx, &c.Config)
		return nil
	}
}

// dialWithLimits makes the pool's connections give up a silent server. pgx applies connect_timeout through the context.
func (p *Pool) dialWithLimits(config *pgconn.Config, hasTimeout bool) {
	dial := deadpeer.Dial
	if hasTimeout {
		dial = deadpeer.PatientDialer{}.DialContext
	}
	// A connection keeps its place in the pool while it logs in, and while pgx asks the server to cancel its statement.
	firstResponse := max(deadpeer.PingAfter, config.ConnectTimeout)
	unlimited := hasTimeout && config.ConnectTimeout == 0
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if !unlimited {
			conn = conns.LimitFirstAnswer(conn, firstResponse)
		}
		return p.connections.Add(conn), nil
	}
	severalHosts := len(slices.CompactFunc(attemptsOf(config), sameHost)) > 1
	if severalHosts && !unlimited {
		config.ConnectTimeout = cmp.Or(config.ConnectTimeout, hostTimeout)
	}
}

// SeekPrimary has all connections replaced, within a second. The new ones prefer a server that takes writes.
func (p *Pool) SeekPrimary() { p.refused.Store(true) }

// leaveReadOnlyServer does what SeekPrimary has asked for, if that is due.
func (p *Pool) leaveReadOnlyServer() {
	if p.refused.Load() && p.reconnects.Allow() {
		p.refused.Store(false)
		p.wantsPrimary.Store(true)
		p.connections.Retire()
	}
}

// isUsable reports whether an idle connection is not stale, and the server has left it open. It needs no round trip.
// The pool itself only checks connections that were idle for a second, and a write cannot be repeated once it is sent.
func isUsable(ctx context.Context, c *pgx.Conn) bool {
	conn := c.PgConn()
	if conn.SyncConn(ctx) != nil { // pgx may still be reading in the background
		return false
	}
	socket := conn.Conn()
	if secure, ok := socket.(*tls.Conn); ok {
		socket = secure.NetConn()
	}
	checker, err := idleconn.New(socket)
	if err != nil {
		return !errors.Is(err, conns.ErrStale)
	}
	return !idleconn.Supported || checker.Quiet()
}
