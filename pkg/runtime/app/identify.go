package app

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
)

const (
	// greetingTimeout limits the probe of the configured protocol. A server that stays silent may only be busy.
	greetingTimeout = 2 * time.Second
	// guessTimeout limits the probe of another protocol. That may be the first request which reaches the app, and
	// frameworks such as ASP.NET Core compile their routes then.
	guessTimeout = 6 * time.Second
	// probeExpectation is the header Expect of a probe. Many servers respond to it with 417, without calling the app's code.
	probeExpectation = "dapr-protocol-probe"
	// maxComplaint is how many bytes of a response are searched for protocolComplaint.
	maxComplaint = 1 << 10
)

// protocolComplaint matches the body of the status 400 with which Kestrel, Go, nginx and Tomcat reject plain HTTP/1.1.
var protocolComplaint = regexp.MustCompile(`to an HTTP/2 only endpoint|to an HTTPS server|sent to HTTPS port|port requires TLS`)

var (
	errRejected     = errors.New("the server rejects the protocol")
	errInconclusive = errors.New("the response does not show the server's protocol")
)

// identify returns the protocol of the app's port, or "" if that is unknown. It returns another protocol than the
// configured one only if the port rejects that, because a server may speak several.
func (c *Channel) identify(ctx context.Context) Protocol {
	configured := c.options.Protocol
	switch err := c.greet(ctx, configured, greetingTimeout); {
	case err == nil:
		return configured
	case !errors.Is(err, errRejected):
		return ""
	}
	candidates := []Protocol{HTTP, GRPC, H2C, GRPCS, HTTPS}
	if last := c.protocol.mismatch.Load(); last != nil { // each wrong guess may add a line to the app's log
		candidates = slices.Insert(candidates, 0, last.spoken)
	}
	for _, other := range candidates {
		if other == configured || c.greet(ctx, other, guessTimeout) != nil {
			continue
		}
		// The first rejection may have come from a proxy whose app has started since then.
		if errors.Is(c.greet(ctx, configured, greetingTimeout), errRejected) {
			return other
		}
		break
	}
	return ""
}

// greet sends a request that has no effect. It returns nil if the port speaks the protocol, errRejected if it does not,
// and another error if that remains unknown.
func (c *Channel) greet(ctx context.Context, p Protocol, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := greeting(ctx, p, c.address)
	if err != nil {
		return err
	}
	return c.probe(ctx, func(conn net.Conn) error {
		if p == H2C || p == GRPC {
			conn = &http2Conn{Conn: conn}
		}
		t := newTransport(p)
		t.DialContext = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
		t.MaxResponseHeaderBytes = maxHeader
		client, err := t.NewClientConn(ctx, req.URL.Scheme, c.address)
		if err != nil {
			return errRejected
		}
		defer client.Close()
		resp, err := client.RoundTrip(req)
		if err != nil {
			return errRejected
		}
		defer resp.Body.Close()
		return checkGreeting(p, resp)
	})
}

// http2Conn fails unless the server begins with a SETTINGS frame. Kestrel's HTTP/1.1 port begins with GOAWAY, which
// net/http would print to the standard error for each probe.
type http2Conn struct {
	net.Conn
	begun bool
}

func (c *http2Conn) Read(p []byte) (int, error) {
	const typeOffset, settings = 3, 4
	n, err := c.Conn.Read(p)
	if !c.begun && n > typeOffset && p[typeOffset] != settings {
		return 0, errRejected
	}
	c.begun = true
	return n, err
}

func greeting(ctx context.Context, p Protocol, address string) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodOptions, "http:", nil)
	if err != nil {
		return nil, err
	}
	req.URL.Host = address
	if p.secure() {
		req.URL.Scheme = "https"
	}
	if p.IsHTTP() {
		req.URL.Path = "*"
		req.Header.Set("Expect", probeExpectation)
		return req, nil
	}
	const emptyMessage = "\x00\x00\x00\x00\x00"
	req.Method = http.MethodPost
	req.URL.Path = runtimev1.AppCallback_ListTopicSubscriptions_FullMethodName
	req.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	req.Body = io.NopCloser(strings.NewReader(emptyMessage))
	return req, nil
}

// checkGreeting returns the result of greet for a response.
func checkGreeting(p Protocol, resp *http.Response) error {
	if p.IsHTTP() {
		start := &Response{Status: resp.StatusCode, Header: resp.Header}
		if resp.StatusCode == http.StatusBadRequest {
			start.Data, _ = io.ReadAll(io.LimitReader(resp.Body, maxComplaint)) // a reset may follow the text
		}
		if mayRejectHTTP1(p, start) || mayDemandGRPC(p, start) {
			return errRejected
		}
		return nil
	}
	switch code := resp.StatusCode; {
	case hasGRPCContent(resp.Header):
		return nil
	case resp.ProtoMajor < 2, code < http.StatusMultipleChoices, code == http.StatusNotFound, code == http.StatusMethodNotAllowed:
		return errRejected
	}
	return errInconclusive // a proxy or an authentication middleware may be in front of a gRPC server
}

// mayRejectHTTP1 reports whether a response looks like that of a server which requires TLS or HTTP/2. A streamed body
// belongs to the caller, so the sign is then that such canned responses have no date.
func mayRejectHTTP1(p Protocol, resp *Response) bool {
	if p != HTTP || resp.Status != http.StatusBadRequest {
		return false
	}
	if resp.Body != nil {
		return resp.Header["Date"] == nil
	}
	return protocolComplaint.Match(resp.Data[:min(len(resp.Data), maxComplaint)])
}

// mayDemandGRPC reports whether a response looks like that of a gRPC server to a request of another kind. The code
// Unimplemented does not count, because a server that also has HTTP routes may use it for all unknown paths.
func mayDemandGRPC(p Protocol, resp *Response) bool {
	const unimplemented = "12"
	if p == HTTP {
		return false
	}
	return resp.Status == http.StatusUnsupportedMediaType || hasGRPCContent(resp.Header) && resp.Header.Get("Grpc-Status") != unimplemented
}

func hasGRPCContent(h http.Header) bool {
	return strings.HasPrefix(h.Get("Content-Type"), "application/grpc")
}
