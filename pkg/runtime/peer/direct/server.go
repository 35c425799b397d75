package direct

import (
	"bufio"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	// helloTimeout limits the time for a client's handshake.
	helloTimeout = 10 * time.Second
	// quickCall is the time after which the server begins to watch whether the client is still connected. To
	// watch each call, or to set a timer for each, would cost more than most calls.
	quickCall = 10 * time.Millisecond
	// maxSecret is the size limit of the secret of a sidecar, in bytes.
	maxSecret = 1 << 10
	// idleAfter is how long a connection without requests stays open.
	idleAfter = 5 * time.Minute
	// goAwayTimeout limits the time to notify a client that the server is shutting down.
	goAwayTimeout = time.Second
)

// Handler handles a call. The server calls it from many goroutines, cancels ctx when the caller disconnects,
// and closes the response. The caller receives the gRPC status of an error.
type Handler func(ctx context.Context, req *app.Request) (*app.Response, error)

// ActorHandler is a Handler for the methods of actors.
type ActorHandler func(ctx context.Context, actor wire.Actor, req *app.Request) (*app.Response, error)

// Options configures a Server.
type Options struct {
	// Secret is required from clients, unless it is empty.
	Secret string
	// MaxMessage is the size limit of a request with its header, in bytes. Required.
	MaxMessage int
	// Log receives panics. It may be nil.
	Log *slog.Logger
}

// Server serves the calls on direct connections. It gets them from the gRPC server that uses Credentials.
type Server struct {
	o             Options
	handler       Handler
	actors        ActorHandler // may be nil
	ending        atomic.Bool
	scanScheduled atomic.Bool // a run of scanLongCalls is scheduled

	mu    sync.Mutex
	conns map[*directPeer]struct{}
	done  sync.WaitGroup // the goroutines of the connections
}

// NewServer returns a server. Stop it with Shutdown.
func NewServer(h Handler, o Options) *Server {
	if o.Log == nil {
		o.Log = telemetry.Discard()
	}
	return &Server{o: o, handler: h, conns: make(map[*directPeer]struct{})}
}

// ServeActors makes the server accept actor calls. Call it before Credentials.
func (s *Server) ServeActors(h ActorHandler) { s.actors = h }

// Credentials returns the credentials for the gRPC server on the port. After the TLS handshake, if
// there is one, they pass direct connections to s and all others to gRPC. A nil argument means no TLS.
func (s *Server) Credentials(secure credentials.TransportCredentials) credentials.TransportCredentials {
	if secure == nil {
		secure = insecure.NewCredentials()
	}
	return directCredentials{secure, s}
}

type directCredentials struct {
	credentials.TransportCredentials
	server *Server
}

func (c directCredentials) Clone() credentials.TransportCredentials {
	return directCredentials{c.TransportCredentials.Clone(), c.server}
}

// ServerHandshake implements credentials.TransportCredentials. gRPC has set a deadline for it.
func (c directCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	begin := make([]byte, len(preface))
	if _, err := io.ReadFull(conn, begin); err != nil {
		return nil, nil, err
	}
	if string(begin) != preface {
		return &begunConn{conn, begin}, info, nil
	}
	if !c.server.accept(conn, info) {
		return nil, nil, net.ErrClosed
	}
	return nil, nil, credentials.ErrConnDispatched
}

// begunConn is a connection whose first bytes were read already.
type begunConn struct {
	net.Conn
	begin []byte
}

func (c *begunConn) Read(p []byte) (int, error) {
	if len(c.begin) > 0 {
		n := copy(p, c.begin)
		c.begin = c.begin[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// accept serves a connection in a goroutine. It returns false if the server is shutting down.
func (s *Server) accept(conn net.Conn, info credentials.AuthInfo) bool {
	p := &directPeer{
		Conn: conn, server: s, in: bufio.NewReader(conn),
		ctx: peer.NewContext(context.Background(), &peer.Peer{Addr: conn.RemoteAddr(), LocalAddr: conn.LocalAddr(), AuthInfo: info}),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending.Load() {
		return false
	}
	s.conns[p] = struct{}{}
	s.done.Go(func() {
		p.serve()
		conn.Close()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, p)
	})
	return true
}

// Shutdown notifies all clients that the server is shutting down. It waits up to grace for running calls and
// aborts the rest, in which case it returns an error.
func (s *Server) Shutdown(grace time.Duration) error {
	s.mu.Lock()
	s.ending.Store(true)
	for p := range s.conns {
		_ = p.SetReadDeadline(time.Unix(1, 0)) // ends the wait for the next request
	}
	s.mu.Unlock()
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		s.done.Wait()
	}()
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-finished:
		return nil
	case <-timer.C:
	}
	s.mu.Lock()
	running := len(s.conns)
	for p := range s.conns {
		p.Close()
	}
	s.mu.Unlock()
	<-finished
	if running > 0 {
		return fmt.Errorf("%d calls of other sidecars were cut off, because they took longer than the %s for a graceful end", running, grace)
	}
	return nil
}

// directPeer is a connection from another sidecar.
type directPeer struct {
	net.Conn
	server *Server
	in     *bufio.Reader
	ctx    context.Context //nolint:containedctx // says who the client is
	limit  time.Time       // the deadline for the next request

	mu sync.Mutex
	// These belong to the running call. See watch.
	cancel  context.CancelFunc // nil between calls
	began   time.Time
	watched chan struct{} // closed when watch returns; nil without it
}

// serve handles requests until the client disconnects or the server shuts down.
func (p *directPeer) serve() {
	if !p.greet() {
		return
	}
	for {
		if now := time.Now(); p.limit.Before(now.Add(idleAfter / 2)) { // a new deadline for each request would cost more
			p.limit = now.Add(idleAfter)
			_ = p.SetReadDeadline(p.limit)
		}
		if p.server.ending.Load() { // after the deadline, because Shutdown sets both in the other order
			p.sayGoodbye()
			return
		}
		k, message, err := readFrame(p.in, p.server.o.MaxMessage)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			p.sayGoodbye()
			return
		case errors.Is(err, errFrameSize):
			_ = writeFailure(p, status.New(codes.ResourceExhausted, err.Error()).Proto())
			return
		case err != nil || !p.server.supports(k) || !p.serveRequest(k, string(message)):
			return
		}
	}
}

func (s *Server) supports(k kind) bool {
	return k == kindRequest || k == kindActorRequest && s.actors != nil
}

func (p *directPeer) greet() bool {
	_ = p.SetDeadline(time.Now().Add(helloTimeout))
	k, secret, err := readFrame(p.in, maxSecret)
	if err != nil || k != kindHello || subtle.ConstantTimeCompare(secret, []byte(p.server.o.Secret)) != 1 {
		return false // the client then uses gRPC, which reports the error
	}
	return writeBytes(p, kindHello, nil) == nil && p.SetDeadline(time.Time{}) == nil
}

// sayGoodbye ends the connection in such a way that the client can read the message. If it has sent a
// request at the same time, it sends that again elsewhere.
func (p *directPeer) sayGoodbye() {
	_ = p.SetDeadline(time.Now().Add(goAwayTimeout))
	if writeBytes(p, kindGoodbye, nil) != nil {
		return
	}
	if half, ok := p.Conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, p.in)
	}
}

// serveRequest handles one request. If it returns false, the connection must be closed.
func (p *directPeer) serveRequest(k kind, message string) bool {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	p.begin(cancel)
	err := p.respond(ctx, k, message)
	p.end()
	return err == nil && ctx.Err() == nil
}

func (p *directPeer) begin(cancel context.CancelFunc) {
	p.mu.Lock()
	p.cancel, p.began = cancel, time.Now()
	p.mu.Unlock()
	if p.server.scanScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(quickCall, p.server.scanLongCalls)
	}
}

func (p *directPeer) end() {
	p.mu.Lock()
	p.cancel = nil
	watched := p.watched
	p.watched = nil
	if watched != nil {
		_ = p.SetReadDeadline(time.Unix(1, 0))
	}
	p.mu.Unlock()
	if watched != nil {
		<-watched
		p.limit = time.Time{}
	}
}

// scanLongCalls watches the clients of calls that run for longer than quickCall. It is called again until no
// call has begun since the last time.
func (s *Server) scanLongCalls() {
	s.scanScheduled.Store(false) // before the search, so that a call that begins now is found the next time
	s.mu.Lock()
	defer s.mu.Unlock()
	again := false
	for p := range s.conns {
		again = p.watchLongCall() || again
	}
	if again && s.scanScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(quickCall, s.scanLongCalls)
	}
}

// watchLongCall reports whether a call runs that is not watched yet.
func (p *directPeer) watchLongCall() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cancel == nil || p.watched != nil {
		return false
	}
	if time.Since(p.began) < quickCall {
		return true
	}
	p.watched = make(chan struct{})
	go p.watch(p.cancel, p.watched)
	return false
}

// watch cancels the running call if the client disconnects.
func (p *directPeer) watch(cancel context.CancelFunc, returned chan struct{}) {
	defer close(returned)
	for {
		_, err := p.in.Peek(1)
		if err == nil { // the next request: the client has the response already
			return
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			cancel()
			return
		}
		p.mu.Lock()
		if p.watched != returned { // the call has ended
			p.mu.Unlock()
			return
		}
		_ = p.SetReadDeadline(time.Now().Add(idleAfter))
		p.mu.Unlock()
	}
}

func (p *directPeer) respond(ctx context.Context, k kind, message string) error {
	resp, err := p.call(ctx, k, message)
	if err != nil {
		return writeFailure(p, status.Convert(wire.AsStatus(err)).Proto())
	}
	defer resp.Close()
	if resp.Body == nil {
		return writeResponse(p, kindResponse, resp)
	}
	if err := writeResponse(p, kindBeginning, resp); err != nil {
		return err
	}
	buffer := mem.DefaultBufferPool().Get(frameHead + wire.ChunkSize)
	defer mem.DefaultBufferPool().Put(buffer)
	for {
		n, err := resp.Body.Read((*buffer)[frameHead:])
		if n > 0 {
			putHead(*buffer, kindChunk, n)
			if _, err := p.Write((*buffer)[:frameHead+n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			if wire.HasValues(resp.Trailer) && wire.ReadsTrailer(message) {
				if err := writeBytes(p, kindTrailer, wire.AppendTrailer(nil, resp.Trailer)); err != nil {
					return err
				}
			}
			return writeBytes(p, kindEnd, nil)
		}
		if err != nil {
			return errors.Join(err, writeFailure(p, status.Convert(wire.AsStatus(err)).Proto()))
		}
	}
}

func (p *directPeer) call(ctx context.Context, k kind, message string) (resp *app.Response, err error) {
	defer func() {
		if panicked := recover(); panicked != nil {
			p.server.o.Log.Error("panic in a call of another sidecar", "panic", panicked, "stack", string(debug.Stack()))
			err = status.Error(codes.Internal, "internal error: the sidecar's log has the details")
		}
	}()
	if k == kindActorRequest {
		actor, req, err := wire.ParseActorRequest(message)
		if err != nil {
			return nil, err
		}
		return p.server.actors(ctx, actor, req)
	}
	req, err := wire.ParseRequest(message)
	if err != nil {
		return nil, err
	}
	req.ContentLength = int64(len(req.Data))
	return p.server.handler(ctx, req)
}
