package placement

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// probeMark is the first byte of a connection with a probe. Raft uses smaller values.
const probeMark = 0xd0

// peerListener accepts connections of other replicas. It responds to probes itself and returns the
// connections of raft from Accept.
type peerListener struct {
	net.Listener
	respond func(probe) (probeResponse, bool)
	// isPeer reports whether raft connections from an address are accepted. Probes always
	// get a response, because they change nothing.
	isPeer func(net.Addr) bool

	raft   chan net.Conn
	closed chan struct{} // closed when the listener is
	conns  sync.WaitGroup
}

func newPeerListener(l net.Listener, respond func(probe) (probeResponse, bool), isPeer func(net.Addr) bool) *peerListener {
	p := &peerListener{Listener: l, respond: respond, isPeer: isPeer, raft: make(chan net.Conn), closed: make(chan struct{})}
	p.conns.Go(func() {
		defer close(p.closed)
		for {
			conn, err := l.Accept()
			switch {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				time.Sleep(acceptPause) // for example, too many open files
			default:
				p.conns.Go(func() { p.handle(conn) })
			}
		}
	})
	return p
}

// acceptPause is how long to wait after an error of Accept.
const acceptPause = 50 * time.Millisecond

// handle responds to a probe, or passes the connection on to raft.
func (p *peerListener) handle(conn net.Conn) {
	r := bufio.NewReaderSize(conn, maxProbe)
	_ = conn.SetDeadline(time.Now().Add(peerTimeout)) // only fails if the connection is closed
	first, err := r.Peek(1)
	if err == nil && first[0] != probeMark && p.isPeer(conn.RemoteAddr()) {
		_ = conn.SetDeadline(time.Time{})
		select {
		case p.raft <- &peekedConn{conn, r}:
			return
		case <-p.closed:
		}
	}
	defer conn.Close()
	if err != nil || first[0] != probeMark {
		return
	}
	_, _ = r.Discard(1)
	var question probe
	if json.NewDecoder(io.LimitReader(r, maxProbe)).Decode(&question) != nil {
		return
	}
	if a, ok := p.respond(question); ok {
		_ = json.NewEncoder(conn).Encode(a) // after an error the other replica asks again
	}
}

// Accept implements net.Listener.
func (p *peerListener) Accept() (net.Conn, error) {
	select {
	case conn := <-p.raft:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (p *peerListener) Close() error {
	err := p.Listener.Close()
	p.conns.Wait()
	return err
}

// peekedConn is a connection whose first bytes are in a buffer.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (p *peekedConn) Read(b []byte) (int, error) { return p.r.Read(b) }

// isPeer reports whether an address belongs to a replica in --initial-cluster or in the raft
// group. Without TLS, anybody could take part in the election otherwise.
func (c *candidate) isPeer(remote net.Addr) bool {
	host, _, err := net.SplitHostPort(remote.String())
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	replicas := c.peers
	select {
	case <-c.started:
		replicas = slices.Concat(replicas, c.members())
	default:
	}
	if slices.ContainsFunc(replicas, func(s raft.Server) bool {
		name, _, _ := net.SplitHostPort(string(s.Address))
		addresses, _ := net.DefaultResolver.LookupIPAddr(ctx, name)
		return slices.ContainsFunc(addresses, func(a net.IPAddr) bool { return a.IP.Equal(ip) })
	}) {
		return true
	}
	c.warnStranger.Do(func() {
		c.log.Warn("rejected a raft connection from " + host + ", which is not a replica in --initial-cluster; more such connections are not logged")
	})
	return false
}
