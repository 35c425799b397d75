package pgpool

import (
	"context"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// This file chooses among the hosts and addresses of a connection string. pgx can prefer a server too, but after it has
// rejected one under sslmode=prefer, it logs in to that server again without TLS, and may keep that connection.

// server is one address of a host.
type server struct {
	host string
	port uint16
	ip   string // empty for a unix socket
}

// choose makes a new connection try the server first that the last search has found. After a refused write, one
// connection searches again. The others do not wait for it, because a silent host would delay every read.
func (p *Pool) choose(ctx context.Context, config *pgconn.Config) {
	if p.searching.TryLock() {
		if p.wantsPrimary.Swap(false) {
			p.search(ctx, config)
			p.leaveReadOnlyServer() // afterward, it would discard this connection, and its caller would wait for another search
		}
		p.searching.Unlock()
	}
	if s := p.preferred.Load(); s != nil {
		s.moveToFront(config)
	}
}

// search prefers a server that takes writes, or else the first that responds.
func (p *Pool) search(ctx context.Context, config *pgconn.Config) {
	ctx, cancel := p.Limit(ctx)
	defer cancel()
	all := serversOf(ctx, config)
	if len(all) < 2 {
		return
	}
	responds := make([]bool, len(all))
	writable := make([]bool, len(all))
	var probes sync.WaitGroup
	for i, s := range all {
		probes.Go(func() {
			responds[i], writable[i] = s.probe(ctx, config.Copy())
			if writable[i] {
				cancel()
			}
		})
	}
	probes.Wait()
	best := slices.Index(writable, true)
	if best < 0 {
		best = slices.Index(responds, true)
	}
	if best < 0 {
		return
	}
	p.preferred.Store(&all[best])
	if writable[best] {
		p.connections.Retire() // those that were opened during the search
	}
}

// serversOf looks up the hosts. It leaves out those without an address, which the connection itself reports.
func serversOf(ctx context.Context, config *pgconn.Config) (all []server) {
	for _, attempt := range slices.CompactFunc(attemptsOf(config), sameHost) {
		ips := []string{""}
		if network, _ := pgconn.NetworkAddress(attempt.Host, attempt.Port); network != "unix" {
			ips, _ = config.LookupFunc(ctx, attempt.Host)
		}
		for _, ip := range ips {
			all = append(all, server{attempt.Host, attempt.Port, ip})
		}
	}
	return all
}

// probe logs in to the server alone. It changes config.
func (s server) probe(ctx context.Context, config *pgconn.Config) (responds, writable bool) {
	own, _ := s.split(config)
	setAttempts(config, own)
	config.LookupFunc = func(context.Context, string) ([]string, error) { return []string{s.ip}, nil }
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error { // connect_timeout limits it
		writable = pgconn.ValidateConnectTargetSessionAttrsReadWrite(ctx, conn) == nil
		return nil
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return false, false
	}
	responds = !conn.IsClosed()
	_ = conn.Close(ctx) // the result stands
	return responds, writable
}

// moveToFront makes pgx try the server before the others, as long as its host has that address.
func (s server) moveToFront(config *pgconn.Config) {
	own, others := s.split(config)
	setAttempts(config, append(own, others...))
	lookup := config.LookupFunc
	config.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		ips, err := lookup(ctx, host)
		if i := slices.Index(ips, s.ip); i > 0 {
			ips = slices.Concat(ips[i:], ips[:i])
		}
		return ips, err
	}
}

// split returns the attempts for the server's host, and the others.
func (s server) split(config *pgconn.Config) (own, others []*pgconn.FallbackConfig) {
	for _, attempt := range attemptsOf(config) {
		if attempt.Host == s.host && attempt.Port == s.port {
			own = append(own, attempt)
		} else {
			others = append(others, attempt)
		}
	}
	return own, others
}

// attemptsOf returns what pgx tries, in order. With sslmode prefer or allow, each host has two attempts.
func attemptsOf(config *pgconn.Config) []*pgconn.FallbackConfig {
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	return append([]*pgconn.FallbackConfig{first}, config.Fallbacks...)
}

func setAttempts(config *pgconn.Config, attempts []*pgconn.FallbackConfig) {
	config.Host = attempts[0].Host
	config.Port = attempts[0].Port
	config.TLSConfig = attempts[0].TLSConfig
	config.Fallbacks = attempts[1:]
}

func sameHost(a, b *pgconn.FallbackConfig) bool { return a.Host == b.Host && a.Port == b.Port }
