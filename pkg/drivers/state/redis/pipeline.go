package redis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	library "github.com/dapr/components-contrib/common/component/redis"
	"github.com/dapr/components-contrib/state"
	"github.com/redis/rueidis"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// pipeline sends the commands of all callers over one connection and does not wait for a response before it
// sends the next command. A busy sidecar then needs a fraction of the system calls of a pool of connections.
// It uses rueidis, because go-redis 9.21 has no automatic pipelining. BenchmarkLibraries in test/bench compares the two.
type pipeline struct {
	client rueidis.Client
	// once runs the script for writes with an etag. After a lost connection they are not repeated, because
	// the second write would not find the old version. The others are repeated.
	once, repeatable *rueidis.Lua
	// open has the open connections, each with the time when it was opened.
	open sync.Map
	// readTimeout limits the wait for a response, if it is more than 0.
	readTimeout time.Duration
}

// A call that times out leaves the shared connection open, and TCP's probes do not reach a server behind a proxy. So the
// client also sends a PING, at most two intervals after the last response. Together the limits are 10 seconds.
const (
	pingInterval  = deadpeer.PingAfter / 2
	responseLimit = deadpeer.Limit - pingInterval
)

// ringScale lets up to 256 commands wait for their responses.
const ringScale = 8

func newPipeline(s *library.Settings) (*pipeline, error) {
	p := &pipeline{once: rueidis.NewLuaScript(writeScript), repeatable: rueidis.NewLuaScriptRetryable(writeScript), readTimeout: time.Duration(s.ReadTimeout)}
	o := rueidis.ClientOption{
		InitAddress: []string{s.Host},
		Username:    s.Username,
		Password:    s.Password,
		SelectDB:    s.DB,
		DialCtxFn:   p.dial,
		Dialer:      net.Dialer{Timeout: time.Duration(s.DialTimeout), KeepAlive: pingInterval},

		ConnWriteTimeout:    max(time.Duration(s.WriteTimeout), responseLimit),
		PipelineMultiplex:   -1, // one connection: the more callers share it, the better
		AlwaysPipelining:    true,
		RingScaleEachConn:   ringScale,
		ReadBufferEachConn:  32 << 10,
		WriteBufferEachConn: 32 << 10,

		ForceSingleClient: true,
		AlwaysRESP2:       true, // needs no commands that some proxies and old servers lack
		DisableCache:      true,
		ClientSetInfo:     rueidis.DisableClientSetInfo,
		RetryDelay: func(attempts int, _ rueidis.Completed, _ error) time.Duration {
			if attempts > s.RedisMaxRetries {
				return -1
			}
			return min(time.Duration(s.RedisMinRetryInterval), 500*time.Millisecond)
		},
	}
	if s.EnableTLS {
		o.TLSConfig = &tls.Config{InsecureSkipVerify: s.InsecureSkipTLSVerify} //nolint:gosec // the component says so
		if err := s.SetCertificate(func(c *tls.Certificate) { o.TLSConfig.Certificates = []tls.Certificate{*c} }); err != nil {
			return nil, err
		}
	}
	var err error
	if p.client, err = rueidis.NewClient(o); err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	return p, nil
}

func (p *pipeline) dial(ctx context.Context, address string, dialer *net.Dialer, secure *tls.Config) (net.Conn, error) {
	conn, err := deadpeer.Dialer(dialer.Timeout).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn = &listedConn{socket.Conn(conn), &p.open}
	p.open.Store(conn, time.Now())
	if secure == nil {
		return conn, nil
	}
	secure = secure.Clone()
	secure.ServerName, _, _ = net.SplitHostPort(address)
	client := tls.Client(conn, secure)
	if err := client.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return client, nil
}

// listedConn is a connection that leaves the list of open ones when it is closed.
type listedConn struct {
	net.Conn
	open *sync.Map // see pipeline
}

func (c *listedConn) Close() error {
	c.open.Delete(c)
	return c.Conn.Close()
}

// limit returns the context for one command.
func (p *pipeline) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if p.readTimeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, p.readTimeout)
}

// get reads a value. An error of the server means that this client cannot read it, for example because it is not
// a hash.
func (p *pipeline) get(ctx context.Context, key string) (*state.GetResponse, error) {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	fields, err := p.client.Do(ctx, p.client.B().Hgetall().Key(key).Build()).AsStrMap()
	if err != nil {
		return nil, err
	}
	return fromHash(key, fields)
}

// run runs the script. It returns the number of the first write whose etag does not match, or 0.
func (p *pipeline) run(ctx context.Context, c call) (failed int, err error) {
	defer func(start time.Time) {
		if err != nil && strings.Contains(err.Error(), "READONLY") {
			p.leave(start)
		}
	}(time.Now())
	ctx, cancel := p.limit(ctx)
	defer cancel()
	script := p.repeatable
	if c.conditional {
		script = p.once
	}
	n, err := script.Exec(ctx, p.client, c.keys, c.args).AsInt64()
	return int(n), err
}

// leave closes the connections that are older than a write that a replica has refused. After a failover, the
// old primary is a replica and keeps its connections, but the address of the component leads to the new primary.
func (p *pipeline) leave(start time.Time) {
	p.open.Range(func(conn, opened any) bool {
		if opened.(time.Time).Before(start) {
			_ = conn.(net.Conn).Close() // the next command opens another one
		}
		return true
	})
}
