package app

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/hyperdapr/dapr/pkg/network/idleconn"
	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// client calls an app that speaks HTTP/1.1 without TLS. The goroutine of the caller itself
// writes the request and reads the response. http.Transport hands both to other goroutines,
// which takes more CPU time. BenchmarkLibraries in test/bench compares the two.
type client struct {
	other *renewedTransport // for requests that are not simple
	idle  idleconn.Pool[*clientConn]
}

// maxHeader is the size limit of a response's header and of the 1xx responses before it, in bytes.
const maxHeader = 1 << 20

// unreadWithin is how soon after a request a connection reset must come to suggest that the app has not read the
// request. A later reset may come from a server that aborts a running request, which is not safe to send again.
const unreadWithin = time.Second

var errLargeHeader = errors.New("the header of the app's response is too large")

// newClient returns other itself if the system cannot check idle connections.
func newClient(other *renewedTransport) idleCloser {
	if !idleconn.Supported {
		return other
	}
	return &client{other: other}
}

// simple reports whether this client can send the request. http.Transport sends those with a large
// or streamed body, an Expect header or an invalid header.
func simple(req *http.Request) bool {
	if req.Header["Expect"] != nil {
		return false
	}
	for name, values := range req.Header {
		if !httpguts.ValidHeaderFieldName(name) || slices.ContainsFunc(values, func(v string) bool { return !httpguts.ValidHeaderFieldValue(v) }) {
			return false
		}
	}
	return req.Body == nil || req.GetBody != nil && req.ContentLength > 0 && req.ContentLength <= SmallBody
}

// RoundTrip implements http.RoundTripper.
func (c *client) RoundTrip(req *http.Request) (*http.Response, error) {
	if !simple(req) {
		return c.other.RoundTrip(req)
	}
	idle, usedBefore := c.idle.Get()
	conn, resp, err := c.try(idle, req)
	if err != nil && conn != nil && conn.closedByApp() && req.Context().Err() == nil && harmless(req) {
		req.Header[RepeatedHeader] = []string{"true"}
		conn, resp, err = c.try(nil, req)
	}
	if err != nil && conn != nil && conn.resetUnread(err) {
		err = unreadError{err}
	}
	if err != nil && usedBefore {
		err = reusedError{err}
	}
	if err != nil {
		return nil, err
	}
	reusable := !resp.Close && resp.StatusCode != http.StatusSwitchingProtocols && !mayCloseSilently(resp)
	if resp.Body == http.NoBody {
		conn.release(reusable)
	} else {
		resp.Body = &clientBody{ReadCloser: resp.Body, conn: conn, reusable: reusable}
	}
	return resp, nil
}

// harmless reports whether the request may be sent again although the app may have got it.
func harmless(req *http.Request) bool {
	return req.Body == nil && (req.Method == http.MethodGet || req.Method == http.MethodHead || req.Method == http.MethodOptions)
}

// try sends the request over an idle connection, or over a new one if conn is nil.
func (c *client) try(conn *clientConn, req *http.Request) (*clientConn, *http.Response, error) {
	if conn == nil {
		opened, err := c.other.dial(req.Context(), "tcp", req.URL.Host)
		if err != nil {
			return nil, nil, err
		}
		checker, err := idleconn.New(opened)
		if err != nil {
			opened.Close()
			return nil, nil, err
		}
		conn = &clientConn{Conn: opened, client: c, Checker: checker}
		conn.in, conn.out = bufio.NewReader(conn), bufio.NewWriter(conn)
	}
	conn.ctx = req.Context()
	conn.uncancel = context.AfterFunc(conn.ctx, func() { conn.Close() })
	resp, err := conn.exchange(req)
	if err != nil {
		err = conn.fail(err)
	}
	return conn, resp, err
}

// CloseIdleConnections closes the connections that no call uses.
func (c *client) CloseIdleConnections() {
	c.idle.Close()
	c.other.CloseIdleConnections()
}

// clientConn is a connection to the app. One call at a time uses it.
type clientConn struct {
	net.Conn
	*idleconn.Checker
	client *client
	in     *bufio.Reader
	out    *bufio.Writer
	left   int  // how many bytes may be read
	reused bool // it is not the first call
	// began is when the call began, and writes counts the parts in which its request was sent.
	began  time.Time
	writes int

	ctx context.Context //nolint:containedctx // that of the call
	// uncancel stops ctx from closing the connection. It returns false if ctx has already ended.
	uncancel func() bool
}

// closedByApp reports whether a call has failed because the app closed the idle connection at the
// same time.
func (c *clientConn) closedByApp() bool { return c.reused && c.left == maxHeader }

// resetUnread reports whether a call has failed as it does if a server that shuts down closes a connection without
// reading it. The operating system then resets the connection, whereas it closes normally if the app exits after
// reading everything. A request in several parts may have been read in part, and a late reset may be a server that
// aborts a running request.
func (c *clientConn) resetUnread(err error) bool {
	return socket.IsReset(err) && c.left == maxHeader && c.writes == 1 && time.Since(c.began) < unreadWithin
}

// Write implements io.Writer for out.
func (c *clientConn) Write(p []byte) (int, error) {
	c.writes++
	return c.Conn.Write(p)
}

// Read implements io.Reader for in.
func (c *clientConn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		return 0, errLargeHeader
	}
	n, err := c.Conn.Read(p)
	c.left -= n
	return n, err
}

func (c *clientConn) exchange(req *http.Request) (*http.Response, error) {
	c.left, c.began, c.writes = maxHeader, time.Now(), 0
	if err := req.Write(c.out); err != nil {
		return nil, err
	}
	if err := c.out.Flush(); err != nil {
		return nil, err
	}
	for {
		resp, err := http.ReadResponse(c.in, req)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode >= 200 || resp.StatusCode == http.StatusSwitchingProtocols {
			c.left = math.MaxInt
			return resp, nil
		}
	}
}

// release ends the use of the connection.
func (c *clientConn) release(reusable bool) {
	if c.uncancel() && reusable && c.in.Buffered() == 0 {
		c.reused = true
		c.client.idle.Put(c, maxIdle)
		return
	}
	c.Close()
}

// fail closes the connection. It returns the error of the call.
func (c *clientConn) fail(err error) error {
	c.release(false)
	if c.ctx.Err() != nil {
		return c.ctx.Err()
	}
	return err
}

// clientBody is the body of a response. Its connection is reusable after its end.
type clientBody struct {
	io.ReadCloser
	conn     *clientConn
	reusable bool
	ended    sync.Once
}

// Read implements io.Reader.
func (b *clientBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	switch {
	case err == io.EOF: //nolint:errorlint // readers return it as it is
		b.ended.Do(func() { b.conn.release(b.reusable) })
	case err != nil:
		b.ended.Do(func() { err = b.conn.fail(err) })
	}
	return n, err
}

// Close implements io.Closer. It closes the connection if there is more to read, because the
// rest may never end.
func (b *clientBody) Close() error {
	b.ended.Do(func() { b.conn.release(false) })
	return nil
}
