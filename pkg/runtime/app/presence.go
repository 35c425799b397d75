package app

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// Aspire's proxy accepts connections while its app is stopped, and closes the oldest when it holds too many. A call that
// is lost in this way looks like one on which the app has crashed, so it would use up a retry. Therefore a call gets a
// new connection only after a server has responded to a probe. TLS and gRPC need no probe, because they have a handshake.

const (
	// rejectedProbeWithin is how soon a connection must end for the server itself to have rejected the probe.
	rejectedProbeWithin = time.Second
	// http2Preface begins an HTTP/2 connection, and includes an empty SETTINGS frame.
	http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
)

var errNoResponse = errors.New("the port accepts connections, but no server responds")

// presence is what a channel with Options.MayBeProxied knows about the server behind the app's port.
type presence struct {
	// assumed is set for a server that passes probes to the app, which may log them. Such a server is probed only at the
	// start, and after a call without a response.
	assumed atomic.Bool

	// probing is a lock that guards the fields below, and whose wait can be canceled.
	probing chan struct{}
	// responded is when a probe has last found the server.
	responded time.Time
	// omitsHost is set for Kestrel, which ignores the header Expect, but silently rejects a request without Host.
	omitsHost bool
}

// dialPresent is the dialer for calls of an app that may be behind a proxy.
func (c *Channel) dialPresent(ctx context.Context, network, address string) (net.Conn, error) {
	switch err := c.awaitServer(ctx); {
	case DialFailed(err):
		return nil, err
	case err != nil:
		return nil, dialError(err)
	}
	return c.options.dialer()(ctx, network, address)
}

// awaitServer returns nil when a server has responded. Concurrent calls share one probe.
func (c *Channel) awaitServer(ctx context.Context) error {
	p := &c.presence
	if p.assumed.Load() {
		return nil
	}
	asked := time.Now()
	select {
	case p.probing <- struct{}{}:
		defer func() { <-p.probing }()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errNoResponse, ctx.Err())
	}
	if p.responded.After(asked) {
		return nil
	}
	err := c.probeServer(ctx)
	if err == nil {
		p.responded = time.Now()
	} else if ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", errNoResponse, ctx.Err())
	}
	return err
}

// probeServer sends probes until a server responds to one, or has rejected two in a row.
func (c *Channel) probeServer(ctx context.Context) error {
	for rejections := 0; rejections < 2; {
		began := time.Now()
		if err := c.probe(ctx, c.getsResponse); !errors.Is(err, errNoResponse) {
			return err
		}
		if time.Since(began) >= rejectedProbeWithin {
			rejections = 0
			continue
		}
		rejections++
		err := c.probe(ctx, staysOpen)
		c.noteIfHangsUp(err)
		if err != nil {
			return err
		}
	}
	c.presence.assumed.Store(true)
	return nil
}

// getsResponse sends a request that has no effect. It returns errNoResponse unless it receives a byte.
func (c *Channel) getsResponse(conn net.Conn) error {
	p := &c.presence
	_ = conn.SetDeadline(time.Now().Add(probeTimeout)) // the read fails too if the connection is closed
	_, _ = io.WriteString(conn, c.presenceProbe())
	in := bufio.NewReader(io.LimitReader(conn, maxHeader))
	if _, err := in.Peek(1); err != nil {
		return errNoResponse
	}
	if c.options.Protocol == H2C {
		return nil
	}
	_ = conn.SetDeadline(time.Now().Add(greetingTimeout))
	unseenByApp := false
	if resp, err := http.ReadResponse(in, nil); err == nil {
		resp.Body.Close() // this reads the body, because servers log a reset
		server := resp.Header.Get("Server")
		p.omitsHost = server == "Kestrel"
		// Node.js and Go send a bare 417. Servers that add their name or a page, such as aiohttp and gunicorn, also log it.
		bare := server == "" && resp.Header.Get("Content-Type") == ""
		unseenByApp = p.omitsHost || resp.StatusCode == http.StatusExpectationFailed && bare
	}
	p.assumed.Store(!unseenByApp)
	return nil
}

func (c *Channel) presenceProbe() string {
	const start = "OPTIONS * HTTP/1.1\r\nExpect: " + probeExpectation + "\r\n"
	switch {
	case c.options.Protocol == H2C:
		return http2Preface
	case c.presence.omitsHost:
		return start + "\r\n"
	}
	return start + "Host: " + c.address + "\r\n\r\n"
}

// noteIfHangsUp keeps further calls from being sent if the result of a probe is errHangsUp.
func (c *Channel) noteIfHangsUp(err error) {
	if errors.Is(err, errHangsUp) {
		c.awayBehindProxy.Store(true)
		c.NoteRestart()
	}
}
