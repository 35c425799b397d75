package invoke

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
)

// Endpoint is an external HTTP server that apps can call by name.
type Endpoint struct {
	Name string
	// BaseURL is the URL to which the method is appended. Its user and password are added to
	// requests without credentials of their own, with basic authentication.
	BaseURL string
	// Headers are added to each request. They may contain secrets.
	Headers map[string]string
	// TLS configures connections to the server. Nil means the defaults.
	TLS *tls.Config
}

type endpoint struct {
	base      *url.URL
	header    http.Header
	transport *http.Transport
	// recorder is nil unless "dapr test" records the endpoint.
	recorder *testhooks.MockClient
}

// Close implements io.Closer.
func (e *endpoint) Close() error {
	e.transport.CloseIdleConnections()
	return nil
}

// OpenEndpoint adds or replaces an endpoint. It returns an error if BaseURL is not
// valid.
func (b *Block) OpenEndpoint(ctx context.Context, e Endpoint) error {
	return b.endpoints.Put(ctx, e.Name, func(context.Context) (*endpoint, error) {
		open, err := newEndpoint(e)
		if err == nil {
			open.recorder = testhooks.Recorder(ctx)
		}
		return open, err
	})
}

// EndpointNotOpen records why a declared endpoint cannot be called yet.
func (b *Block) EndpointNotOpen(name string, reason error) { b.endpoints.NotOpen(name, reason) }

// CloseEndpoint removes an endpoint after its running calls have ended.
func (b *Block) CloseEndpoint(ctx context.Context, name string) error {
	return b.endpoints.Close(ctx, name)
}

func newEndpoint(e Endpoint) (*endpoint, error) {
	base, err := url.Parse(e.BaseURL)
	if err != nil || !isURL(e.BaseURL) || base.Host == "" {
		return nil, fmt.Errorf("HTTP endpoint %s: baseUrl %q is not a URL like https://host:port", e.Name, e.BaseURL)
	}
	out := &endpoint{base: base, header: make(http.Header, len(e.Headers)), transport: newTransport(e.TLS)}
	for name, value := range e.Headers {
		out.header[textproto.CanonicalMIMEHeaderKey(name)] = []string{value}
	}
	return out, nil
}

// newTransport returns a transport for external servers. It uses the proxy of the
// environment variables.
func newTransport(config *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         deadpeer.Dial,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: 10 * time.Second,
		ForceAttemptHTTP2:   true,
		DisableCompression:  true,
		MaxIdleConnsPerHost: 64,
		IdleConnTimeout:     deadpeer.IdleHTTP,
	}
}

// invokeExternal calls an endpoint or a URL.
func (b *Block) invokeExternal(ctx context.Context, target string, req *app.Request) (*app.Response, error) {
	describe(ctx, target, clean(req.Path))
	e := &endpoint{transport: b.external}
	isEndpoint := b.endpoints.Declared(target)
	if isEndpoint {
		open, err := b.endpoints.Get(target)
		if err != nil {
			return nil, fmt.Errorf("HTTP endpoint: %w", err)
		}
		defer open.Release()
		e = open.Component
	} else if e.base, _ = url.Parse(target); e.base == nil || e.base.Host == "" {
		return nil, fmt.Errorf("target %q is not a URL like https://host:port", target)
	}
	to, err := joinURL(e.base, req)
	if err != nil {
		return nil, err
	}
	// The request's own credentials take precedence, unless they only name the target.
	if user := e.base.User; user != nil && (req.Header.Get("Authorization") == "" || basicAuth(req.Header) != "") {
		password, _ := user.Password()
		(&http.Request{Header: req.Header}).SetBasicAuth(user.Username(), password)
	}
	maps.Copy(req.Header, e.header)
	return b.callServer(ctx, target, req, func(ctx context.Context, req *app.Request) (*app.Response, error) {
		if hooks := b.o.Hooks; hooks != nil {
			if resp, err := injectTargetFaults(ctx, hooks, target, false, req); resp != nil || err != nil {
				return resp, err
			}
		}
		if b.o.Hooks != nil && !isEndpoint {
			if err := b.o.Hooks.CheckURL(e.base); err != nil {
				return nil, errclass.Mistake.Mark(err)
			}
		}
		if e.recorder != nil && req.Upgrade == "" {
			return app.RoundTrip(ctx, e.recorder.Transport(e.transport, e.base.Path), to, req)
		}
		return app.RoundTrip(ctx, e.transport, to, req)
	})
}

// joinURL returns the URL of a method below the base URL. The method keeps its escapes and its slashes.
func joinURL(base *url.URL, req *app.Request) (*url.URL, error) {
	escaped := req.RawPath
	if escaped == "" {
		if _, err := normalize(req.Path); err != nil {
			return nil, err
		}
		escaped = escapeMethod(req.Path)
	}
	escaped = resolveDots(httpapi.EscapeIllegal(escaped))[1:]
	method, err := url.PathUnescape(escaped)
	if err != nil || strings.ContainsFunc(method, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return nil, fmt.Errorf("method %q contains a control character or an invalid escape, which is not allowed in a path", escaped)
	}
	// The server may unescape the path before it resolves "..", so that is done here.
	if slices.ContainsFunc(strings.Split(method, "/"), func(segment string) bool { return segment == "." || segment == ".." }) {
		trailing := strings.HasSuffix(method, "/")
		if method = clean(method); trailing && method != "" {
			method += "/"
		}
		escaped = escapePath(method)
	}
	if strings.Trim(base.Path, "/") != "" && traversesUp(method) {
		return nil, fmt.Errorf(`method %q has ".." beside a backslash or a semicolon, with which some servers leave the base path: remove it`, method)
	}
	return &url.URL{
		Scheme: base.Scheme, Host: base.Host, RawQuery: urlquery.Join(httpapi.EscapeIllegal(base.RawQuery), req.Query),
		Path: strings.TrimSuffix(base.Path, "/") + "/" + method, RawPath: strings.TrimSuffix(base.EscapedPath(), "/") + "/" + escaped,
	}, nil
}

func escapePath(p string) string { return (&url.URL{Path: p}).EscapedPath() }

// traversesUp reports whether a path has the segment ".." for a server that takes a backslash for a
// slash, or ignores parameters after a semicolon.
func traversesUp(p string) bool {
	return slices.ContainsFunc(strings.Split(strings.ReplaceAll(p, `\`, "/"), "/"), func(segment string) bool {
		return segment == ".." || strings.HasPrefix(segment, "..;")
	})
}
