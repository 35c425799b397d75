package local

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// hosted is a gRPC service that starts when the first client connects. See localservice.Connect.
type hosted struct {
	name    string
	options []grpc.ServerOption
	// open starts the service and registers it. stop ends its streams.
	open func(*grpc.Server) (stop func(), err error)

	started atomic.Bool

	mu       sync.Mutex
	closed   bool
	listener *handover
	stop     func()
}

// start returns the listener of the running service. After an error, the next call tries again.
func (h *hosted) start() (*handover, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil, net.ErrClosed
	}
	if h.listener != nil {
		return h.listener, nil
	}
	server := grpc.NewServer(h.options...)
	stop, err := h.open(server)
	if err != nil {
		server.Stop()
		return nil, err
	}
	l := &handover{conns: make(chan net.Conn), closed: make(chan struct{})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) }) // the listener fails only when it is closed
	h.listener, h.stop = l, func() {
		stop()
		server.Stop()
		serving.Wait()
	}
	h.started.Store(true)
	return l, nil
}

func (h *hosted) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	if h.stop != nil {
		h.stop()
	}
}

// running returns the names of the services that were started.
func running(all []*hosted) (names []string) {
	for _, h := range all {
		if h.started.Load() {
			names = append(names, h.name)
		}
	}
	return names
}

// connect returns the handler that hands its connection to a gRPC service. The local service keeps running until
// that connection is closed.
func (l *local) connect(h *hosted) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if !l.count(1) {
			http.Error(w, "the service is stopping", http.StatusServiceUnavailable)
			return
		}
		defer l.count(-1)
		listener, err := h.start()
		if err != nil {
			http.Error(w, fmt.Sprintf("start the %s: %v", h.name, err), http.StatusInternalServerError)
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack() // the client sends nothing more before the response
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: grpc\r\n\r\n"); err == nil {
			listener.give(socket.Conn(conn))
		}
	}
}

// handover is a listener for connections that another server has accepted.
type handover struct {
	conns   chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

// give returns when the server has closed the connection or the listener.
func (h *handover) give(conn net.Conn) {
	ended := make(chan struct{})
	select {
	case h.conns <- watchedConn{conn, sync.OnceFunc(func() { close(ended) })}:
		<-ended
	case <-h.closed:
	}
}

// Accept implements net.Listener.
func (h *handover) Accept() (net.Conn, error) {
	select {
	case conn := <-h.conns:
		return conn, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (h *handover) Close() error {
	h.closing.Do(func() { close(h.closed) })
	return nil
}

// Addr implements net.Listener.
func (*handover) Addr() net.Addr { return &net.TCPAddr{} }

type watchedConn struct {
	net.Conn
	onClose func()
}

func (c watchedConn) Close() error {
	defer c.onClose()
	return c.Conn.Close()
}
