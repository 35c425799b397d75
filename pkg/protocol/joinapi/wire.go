package joinapi

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

// The first byte of a stream says what it is for. The other side responds with a status.
const (
	kindDial    = 'D' // from the sidecar: the rest is a connection to the local app
	kindEnded   = 'E' // from the sidecar: an Error follows
	kindWarning = 'W' // from the sidecar: a Warning follows; an older client closes the stream
	kindStarted = 'S' // from the client: the local app has started
	kindLeave   = 'L' // from the client: send nothing new
	kindQuit    = 'Q' // from the client: end the session

	statusOK           = 0
	statusNotListening = 1
)

const (
	pingInterval = time.Second
	// halfClosed is how long a stream stays open after one side has closed it.
	halfClosed = time.Minute
	// backlog is the number of streams that may wait to be accepted.
	backlog = 64
)

// ErrLost is wrapped by the errors of a session whose connection has ended.
var ErrLost = errors.New("the connection of the session has ended")

// writeMessage writes the length in 4 bytes, and the JSON.
func writeMessage(w io.Writer, message any) error {
	data, err := json.Marshal(message)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	return err
}

func readMessage(r io.Reader, limit uint32, message any) error {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > limit {
		return fmt.Errorf("the message has %d bytes, and the limit is %d", size, limit)
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return err
	}
	return json.Unmarshal(data, message)
}

// multiplex starts yamux on conn, which is read through in.
//
// The lease does not use the time limit of yamux's pings, because on a slow link a ping waits behind the data.
func multiplex(start func(io.ReadWriteCloser, *yamux.Config) (*yamux.Session, error), conn net.Conn, in io.Reader) (*yamux.Session, error) {
	config := yamux.DefaultConfig()
	config.AcceptBacklog, config.LogOutput = backlog, io.Discard
	config.KeepAliveInterval, config.ConnectionWriteTimeout, config.StreamCloseTimeout = pingInterval, time.Minute, halfClosed
	return start(&leasedConn{Conn: &framedConn{Conn: conn}, in: in, lease: time.AfterFunc(Lease, func() { conn.Close() })}, config)
}

// framedConn writes each frame of yamux at once. The library writes the header and the data separately, and each write
// crosses all proxies of a port forward on its own. BenchmarkJoin in test/kubernetes shows the difference.
type framedConn struct {
	net.Conn
	frame []byte // a header that waits for its data, or empty
}

func (c *framedConn) Write(p []byte) (int, error) {
	const headerSize, typeData = 12, 0 // the header has the type in its second byte, and the length in its last four
	isHeader := len(c.frame) == 0 && len(p) == headerSize
	c.frame = append(c.frame, p...)
	if isHeader && p[1] == typeData && binary.BigEndian.Uint32(p[8:]) > 0 {
		return len(p), nil
	}
	_, err := c.Conn.Write(c.frame)
	c.frame = c.frame[:0]
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// leasedConn closes itself when nothing has arrived for Lease. It needs no deadlines, which port forwards lack.
type leasedConn struct {
	net.Conn
	in    io.Reader
	lease *time.Timer
}

func (c *leasedConn) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	if err == nil {
		c.lease.Reset(Lease)
	}
	return n, err
}

func (c *leasedConn) Close() error {
	c.lease.Stop()
	return c.Conn.Close()
}

// stream makes a stream of yamux behave like a TCP connection. In yamux, Close ends only the writing, and a lost
// session looks like the regular end of its streams.
type stream struct {
	*yamux.Stream
	closed  atomic.Bool
	once    sync.Once
	onClose func() // may be nil
}

func (s *stream) Read(p []byte) (int, error) {
	if s.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := s.Stream.Read(p)
	return n, s.explain(err)
}

func (s *stream) Write(p []byte) (int, error) {
	n, err := s.Stream.Write(p)
	return n, s.explain(err)
}

func (s *stream) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case s.closed.Load():
		return net.ErrClosed
	case s.Session().IsClosed():
		return ErrLost
	}
	return err
}

// CloseWrite makes the other side read io.EOF.
func (s *stream) CloseWrite() error { return s.Stream.Close() }

// Close interrupts Read and Write, and does not wait for the network.
func (s *stream) Close() error {
	s.once.Do(func() {
		s.closed.Store(true)
		_ = s.SetDeadline(time.Unix(1, 0)) // never fails
		go s.Stream.Close()
		if s.onClose != nil {
			s.onClose()
		}
	})
	return nil
}

func readByte(r io.Reader) (byte, error) {
	var b [1]byte
	_, err := io.ReadFull(r, b[:])
	return b[0], err
}

// ask opens a stream, sends its kind and the message, if any, and reads the status.
func ask(ctx context.Context, mux *yamux.Session, kind byte, message any) (*stream, byte, error) {
	type result struct {
		stream *stream
		status byte
		err    error
	}
	done := make(chan result)
	go func() { // OpenStream has no context, and blocks while the connection hangs
		var r result
		opened, err := mux.OpenStream()
		if r.err = err; err == nil {
			r.stream = &stream{Stream: opened}
			stop := context.AfterFunc(ctx, func() { r.stream.Close() })
			r.status, r.err = r.stream.begin(kind, message)
			if !stop() {
				return
			}
		}
		select {
		case done <- r:
		case <-ctx.Done():
			if r.stream != nil {
				r.stream.Close()
			}
		}
	}()
	select {
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	case r := <-done:
		if r.err == nil {
			return r.stream, r.status, nil
		}
		if r.stream != nil {
			r.stream.Close()
		}
		if mux.IsClosed() {
			return nil, 0, ErrLost
		}
		return nil, 0, r.err
	}
}

func (s *stream) begin(kind byte, message any) (status byte, err error) {
	if _, err := s.Write([]byte{kind}); err != nil {
		return 0, err
	}
	if message != nil {
		if err := writeMessage(s, message); err != nil {
			return 0, err
		}
	}
	return readByte(s)
}

// tell is ask for a stream that ends with its status.
func tell(ctx context.Context, mux *yamux.Session, kind byte, message any) error {
	s, _, err := ask(ctx, mux, kind, message)
	if err != nil {
		return err
	}
	return s.Close()
}
