package conns

import (
	"database/sql"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

// This file takes connections out of use that are alive and useless: their server hangs, or is no longer the
// primary. TCP notices neither, and a pool would find out one failed request at a time, or never. A new connection
// looks the name up again, and so finds the server that has taken over.

// suspectAfter is how long a request must have waited before its failure casts doubt on the server. It keeps a caller
// that leaves early from emptying the pool.
const suspectAfter = time.Second

// ErrStale is the error of SyscallConn for a connection that its pool must close.
var ErrStale = errors.New("the connection leads to a server that hangs or is no longer the primary")

// start is the origin of all times in this package, which are monotonic.
var start = time.Now()

func now() int64 { return int64(time.Since(start)) + 1 } // 0 means never

// Group is the connections of one pool. A connection is stale if it was opened before Retire, or has had no response
// since the start of a request that the server left unanswered. Running requests are never interrupted. The zero value
// is ready for use, and safe for concurrent use.
type Group struct {
	retired    atomic.Int64
	unanswered atomic.Int64 // the start of the latest such request
}

// Retire makes all open connections stale. Call it when the server refuses a write because it is read-only.
func (g *Group) Retire() { g.retired.Store(now()) }

// Add returns the connection as a member of the group. It must be below TLS.
func (g *Group) Add(conn net.Conn) net.Conn {
	m := &member{Conn: conn, group: g, opened: now()}
	m.responded.Store(m.opened)
	return m
}

type member struct {
	net.Conn
	group  *Group
	opened int64
	// asked is the start of the request that waits, or 0. responded is the start of the last one that got a response.
	asked, responded atomic.Int64
}

// Write implements net.Conn.
func (m *member) Write(p []byte) (int, error) {
	m.asked.CompareAndSwap(0, now())
	return m.Conn.Write(p)
}

// Read implements net.Conn.
func (m *member) Read(p []byte) (int, error) {
	n, err := m.Conn.Read(p)
	switch asked := m.asked.Swap(0); {
	case asked == 0:
	case err == nil:
		m.responded.Store(asked)
	case time.Duration(now()-asked) >= suspectAfter && asked > m.group.unanswered.Load():
		m.group.unanswered.Store(asked)
	}
	return n, err
}

// SyscallConn implements syscall.Conn. Pools call it to check an idle connection before they use it.
func (m *member) SyscallConn() (syscall.RawConn, error) {
	if m.opened < m.group.retired.Load() || m.responded.Load() < m.group.unanswered.Load() {
		return nil, ErrStale
	}
	if socket, ok := m.Conn.(syscall.Conn); ok {
		return socket.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// DropIdle closes the idle connections of a pool of database/sql, whose drivers hide their sockets. maxIdle is the
// pool's limit on idle connections, or 0 for the default.
func DropIdle(db *sql.DB, maxIdle int) {
	if maxIdle <= 0 {
		maxIdle = 2 // that of database/sql
	}
	db.SetMaxIdleConns(0)
	db.SetMaxIdleConns(maxIdle)
}
