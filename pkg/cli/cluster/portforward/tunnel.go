package portforward

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// A tunnel has no flow control, so a connection that nobody reads would stop the others. Unless it is the only one, it
// is cut off when unreadChunks of at most chunkSize bytes have waited for stallTimeout.
const (
	chunkSize    = 32 << 10
	unreadChunks = 1024
	stallTimeout = 2 * time.Second
)

var errSilent = fmt.Errorf("the cluster or the pod's node has been silent for %s; check the network connection and the node", deadpeer.Limit)

// tunnel is a SPDY connection to the container runtime of a pod's node. It is open, or being opened.
type tunnel struct {
	// ended is done when the tunnel has failed or was closed. Its cause says why.
	ended context.Context //nolint:containedctx // the life of the tunnel
	end   context.CancelCauseFunc
	// opened is closed when conn is set.
	opened chan struct{}
	conn   httpstream.Connection

	requests atomic.Int64
	// carried counts the open connections, and stalled those whose buffer is full.
	carried, stalled atomic.Int64
}

func newTunnel(ctx context.Context) *tunnel {
	t := &tunnel{opened: make(chan struct{})}
	t.ended, t.end = context.WithCancelCause(ctx)
	return t
}

// run speaks SPDY on wire until the tunnel has ended.
//
// The probes of TCP reach only the API server, or a gateway before it. Pings reach the node, and get a response also
// while the pod's process is stopped. The silence is counted in ticks, so that a pause of this process is none.
func (t *tunnel) run(wire net.Conn) {
	watched := &watchedConn{Conn: wire, end: t.end}
	conn, err := spdy.NewClientConnectionWithPings(watched, deadpeer.ProbeInterval)
	if err != nil {
		t.end(err)
		return
	}
	defer conn.Close()
	defer wire.Close() // first, because conn.Close writes
	t.conn = conn
	close(t.opened)
	ticker := time.NewTicker(deadpeer.ProbeInterval)
	defer ticker.Stop()
	var quiet time.Duration
	for quiet < deadpeer.Limit {
		select {
		case <-conn.CloseChan():
			t.end(io.ErrUnexpectedEOF)
			return
		case <-t.ended.Done():
			return
		case <-ticker.C:
		}
		quiet += deadpeer.ProbeInterval
		heard := watched.heard.Swap(false)
		if heard || t.stalled.Load() > 0 { // a full buffer also holds up the responses to pings
			quiet = 0
		}
	}
	t.end(errSilent)
}

// watchedConn notes that something has arrived.
type watchedConn struct {
	net.Conn
	end   context.CancelCauseFunc
	heard atomic.Bool
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.heard.Store(true)
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		c.end(errSilent) // TCP has noticed it first
	}
	return n, err
}

// await waits until done is closed, or returns why that will not happen.
func (t *tunnel) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-t.ended.Done():
	case <-ctx.Done():
	}
	return cmp.Or(ctx.Err(), context.Cause(t.ended))
}

func (t *tunnel) dial(ctx context.Context, port int) (net.Conn, error) {
	if err := t.await(ctx, t.opened); err != nil {
		return nil, err
	}
	local, remote := net.Pipe()
	connected := make(chan struct{})
	go t.carry(remote, port, connected)
	if err := t.await(ctx, connected); err != nil {
		local.Close()
		return nil, err
	}
	return carriedConn{local, t}, nil
}

// carriedConn is a connection in a tunnel.
type carriedConn struct {
	net.Conn
	tunnel *tunnel
}

// Read tells silence from the regular end of the connection.
func (c carriedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && errors.Is(context.Cause(c.tunnel.ended), errSilent) {
		err = errSilent
	}
	return n, err
}

// carry opens a stream to a port, closes connected, and copies between the stream and pipe until one of them ends.
func (t *tunnel) carry(pipe net.Conn, port int, connected chan<- struct{}) {
	t.carried.Add(1)
	defer t.carried.Add(-1)
	stream, release, err := t.stream(port)
	if err != nil {
		t.end(err)
		return
	}
	defer release()
	defer context.AfterFunc(t.ended, func() { pipe.Close() })()
	close(connected)
	go t.receive(pipe, stream)
	_, _ = io.Copy(stream, pipe) // after an error, the user of the pipe sees its end
	pipe.Close()
}

// stream opens the two streams of a connection: one for errors, and one for data.
func (t *tunnel) stream(port int) (data httpstream.Stream, release func(), err error) {
	headers := http.Header{}
	headers.Set(corev1.PortHeader, strconv.Itoa(port))
	headers.Set(corev1.PortForwardRequestIDHeader, strconv.FormatInt(t.requests.Add(1), 10))
	headers.Set(corev1.StreamType, corev1.StreamTypeError)
	problems, err := t.conn.CreateStream(headers.Clone())
	if err != nil {
		return nil, nil, err
	}
	go io.Copy(io.Discard, problems) //nolint:errcheck // the data stream ends too
	headers.Set(corev1.StreamType, corev1.StreamTypeData)
	if data, err = t.conn.CreateStream(headers); err != nil {
		return nil, nil, err
	}
	return data, func() {
		_, _ = data.Reset(), problems.Reset() // they fail only if the tunnel has ended
		t.conn.RemoveStreams(data, problems)
	}, nil
}

// receive copies a stream to a pipe through a buffer, and then closes the pipe.
func (t *tunnel) receive(pipe net.Conn, stream io.Reader) {
	unread := make(chan []byte, unreadChunks)
	defer close(unread)
	go func() {
		defer pipe.Close()
		for chunk := range unread {
			_, _ = pipe.Write(chunk) // a closed pipe ends the stream
		}
	}()
	buffer := make([]byte, chunkSize)
	for {
		n, err := stream.Read(buffer)
		if n > 0 {
			t.queue(unread, bytes.Clone(buffer[:n]), pipe)
		}
		if err != nil {
			return
		}
	}
}

// queue waits for room in the buffer of a pipe. It closes the pipe if other connections wait too long for that.
func (t *tunnel) queue(unread chan<- []byte, chunk []byte, pipe net.Conn) {
	select {
	case unread <- chunk:
		return
	default:
	}
	t.stalled.Add(1)
	defer t.stalled.Add(-1)
	for {
		select {
		case unread <- chunk:
			return
		case <-time.After(stallTimeout):
			if t.carried.Load() > 1 {
				pipe.Close()
			}
		}
	}
}
