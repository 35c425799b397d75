// Package sidecarapi calls the HTTP API of a sidecar.
package sidecarapi

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// AnswerTimeout is the time in which a sidecar that starts or is busy must respond.
const AnswerTimeout = time.Minute

// Client calls the HTTP API of one sidecar.
type Client struct {
	// Network ("tcp" or "unix") and Address locate the sidecar's HTTP API.
	Network, Address string
	// Token is the API token of the sidecar, or "".
	Token string
	// host is the Host header; empty means localhost.
	host string
	// through replaces Network and Address, unless it is nil. As a pointer, it leaves Client comparable.
	through *func(context.Context) (net.Conn, error)
	// kept is nil, or has the connections of KeepAlive.
	kept *http.Client
	// exitNote begins the error of an invocation if the app has exited.
	exitNote string
	// instance is the sidecar's entry in the registry, or nil.
	instance *instances.Instance
}

// Of returns a client of a sidecar in the registry.
func Of(i instances.Instance) Client {
	c := At(net.JoinHostPort("127.0.0.1", strconv.Itoa(i.HTTPPort)))
	if i.SocketDir != "" {
		c = Client{Network: "unix", Address: HTTPSocket(i.SocketDir, i.AppID)}
	}
	if code, exited := i.AppExitCode(); exited {
		c.exitNote = fmt.Sprintf("the app exited with code %d (see \"dapr logs %s\"): ", code, i.AppID)
	}
	c.instance = &i
	return c
}

// WhyNo is instances.Instance.WhyNo for a client from Of. For others, it returns "".
func (c Client) WhyNo(defaults ...instances.Default) string {
	if c.instance == nil {
		return ""
	}
	return c.instance.WhyNo(defaults...)
}

// lacking adds to the error of a call, which may be nil, why the app lacks a default that the call needs.
func (c Client) lacking(err error, defaults ...instances.Default) error {
	if why := c.WhyNo(defaults...); err != nil && why != "" {
		return fmt.Errorf("%w. %s", err, why)
	}
	return err
}

// At returns a client of the sidecar whose HTTP API is at a host and port.
func At(address string) Client { return Client{Network: "tcp", Address: address, host: address} }

// AtTLS is like At, for a sidecar behind a proxy that terminates TLS. It trusts the roots of the system.
func AtTLS(address string) Client {
	c := Through(func(ctx context.Context) (net.Conn, error) { return new(tls.Dialer).DialContext(ctx, "tcp", address) })
	c.host = address
	return c
}

// Through returns a client of the sidecar whose HTTP API dial connects to.
func Through(dial func(context.Context) (net.Conn, error)) Client { return Client{through: &dial} }

// Dial connects to the sidecar's HTTP API.
func (c Client) Dial(ctx context.Context) (net.Conn, error) {
	if c.through != nil {
		return (*c.through)(ctx)
	}
	return new(net.Dialer).DialContext(ctx, c.Network, c.Address)
}

// Untraced returns a context for calls that only look at an app. A sidecar records no span of them, and leaves them
// out of the metrics of its components.
func Untraced(ctx context.Context) context.Context { return symptom.MarkIntrospection(ctx) }

// KeepAlive returns a client for many calls, which keeps up to n idle connections until release is called.
func (c Client) KeepAlive(n int) (kept Client, release func()) {
	c.kept = c.httpClient()
	transport := c.kept.Transport.(*http.Transport)
	transport.DisableKeepAlives, transport.MaxIdleConnsPerHost = false, n
	return c, transport.CloseIdleConnections
}

// Outbound reports whether the sidecar is ready for calls from its app. If it is not,
// reason is the sidecar's explanation. err means that the sidecar does not respond within 5 seconds.
func (c Client) Outbound(ctx context.Context) (ready bool, reason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return c.health(ctx, "/v1.0/healthz/outbound")
}

// Health is like Outbound, but the app must be ready, too.
func (c Client) Health(ctx context.Context) (ready bool, reason string, err error) {
	return c.health(ctx, "/v1.0/healthz")
}

func (c Client) health(ctx context.Context, path string) (ready bool, reason string, err error) {
	res, err := c.send(ctx, request{method: http.MethodGet, path: path})
	if err != nil {
		return false, "", err
	}
	defer res.Body.Close()
	if res.StatusCode < http.StatusMultipleChoices {
		return true, "", nil
	}
	return false, readRefusal(res).message, nil
}

// HTTPClient returns a client that always connects to the given address. It uses no proxy
// from the environment, and does not follow redirects, which come from the app.
func HTTPClient(network, address string) *http.Client {
	return Client{Network: network, Address: address}.httpClient()
}

func (c Client) httpClient() *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       c.dialHTTP,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// HTTPSocket returns the path of the Unix domain socket of a sidecar's HTTP API.
func HTTPSocket(dir, appID string) string {
	return filepath.Join(dir, "dapr-"+appID+"-http.socket")
}

// Sockets returns the paths of a sidecar's Unix domain sockets in dir, if dir is set.
func Sockets(dir, appID string) []string {
	if dir == "" {
		return nil
	}
	return []string{HTTPSocket(dir, appID), filepath.Join(dir, "dapr-"+appID+"-grpc.socket")}
}
