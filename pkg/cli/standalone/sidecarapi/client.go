// Package sidecarapi calls the HTTP API of the sidecars on this machine.
package sidecarapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/instances"
)

// AnswerTimeout is the time in which a sidecar that starts or is busy must answer.
const AnswerTimeout = time.Minute

// Client calls the HTTP API of one sidecar.
type Client struct {
	// Network and Address are as for net.Dial.
	Network, Address string
	// Token is the API token of the sidecar, or "".
	Token string
	// host is the Host header; empty means localhost.
	host string
	// kept is nil, or has the connections of KeepAlive.
	kept *http.Client
}

// Of returns a client of a sidecar in the registry.
func Of(i instances.Instance) Client {
	if i.SocketDir != "" {
		return Client{Network: "unix", Address: HTTPSocket(i.SocketDir, i.AppID)}
	}
	return at(net.JoinHostPort("127.0.0.1", strconv.Itoa(i.HTTPPort)))
}

func at(address string) Client { return Client{Network: "tcp", Address: address, host: address} }

type untracedKey struct{}

// Untraced returns a context for calls of which a sidecar records no span, because they only look at an app.
func Untraced(ctx context.Context) context.Context {
	return context.WithValue(ctx, untracedKey{}, true)
}

func (c Client) do(ctx context.Context, method, path string, header http.Header, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+cmp.Or(c.host, "localhost")+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if ctx.Value(untracedKey{}) != nil {
		req.Header.Set("Traceparent", notSampled)
	}
	maps.Copy(req.Header, header)
	if c.Token != "" {
		req.Header.Set("dapr-api-token", c.Token)
	}
	if c.kept != nil {
		return c.kept.Do(req)
	}
	return HTTPClient(c.Network, c.Address).Do(req)
}

// KeepAlive returns a client for many calls, which keeps up to n idle connections until release is called.
func (c Client) KeepAlive(n int) (kept Client, release func()) {
	c.kept = HTTPClient(c.Network, c.Address)
	transport := c.kept.Transport.(*http.Transport)
	transport.DisableKeepAlives, transport.MaxIdleConnsPerHost = false, n
	return c, transport.CloseIdleConnections
}

// Outbound reports whether the sidecar is ready for calls from its app. If it is not,
// reason is the sidecar's explanation. err means that the sidecar does not answer within 5 seconds.
func (c Client) Outbound(ctx context.Context) (ready bool, reason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	res, err := c.do(ctx, http.MethodGet, "/v1.0/healthz/outbound", nil, nil)
	if err != nil {
		return false, "", err
	}
	defer res.Body.Close()
	if res.StatusCode < 300 {
		return true, "", nil
	}
	return false, problem(res), nil
}

// problem returns the message in the body of an error response, or else its status.
func problem(res *http.Response) string {
	data, err := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	var body struct{ Message string }
	if err == nil && json.Unmarshal(data, &body) == nil && body.Message != "" {
		return body.Message
	}
	return "status " + res.Status
}

// reason returns the body of a failed response for an error, after a colon. Of an error of the
// sidecar, it returns only the message.
func reason(res *http.Response) string {
	body, err := io.ReadAll(io.LimitReader(res.Body, 4<<10))
	if err != nil || len(body) == 0 {
		return ""
	}
	var failure struct{ ErrorCode, Message string }
	if json.Unmarshal(body, &failure) == nil && failure.ErrorCode != "" && failure.Message != "" {
		return ": " + failure.Message
	}
	return ": " + strings.TrimSpace(string(body))
}

// HTTPClient returns a client that always connects to the given address. It uses no proxy
// from the environment, and does not follow redirects, which come from the app.
func HTTPClient(network, address string) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, address)
			},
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
