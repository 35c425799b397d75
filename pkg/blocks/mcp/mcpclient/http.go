package mcpclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"golang.org/x/net/http/httpguts"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	versionHeader, sessionHeader = "Mcp-Protocol-Version", "Mcp-Session-Id"
	// maxHeader limits the header of a response, and maxExcerpt the part of its body that an error quotes, in bytes.
	maxHeader, maxExcerpt = 64 << 10, 500
	// tokenTimeout limits a request for a token of OAuth 2.
	tokenTimeout = 10 * time.Second
	// resourceParameter names the server in a request for a token (RFC 8707).
	resourceParameter = "resource"
)

// webClient is the http.RoundTripper of a session.
type webClient struct {
	session *session
	base    *http.Transport
	url     *url.URL
	headers map[string]string
	// jwt may be nil.
	jwt func() (header, value string, err error)
	// version is the MCP protocol version, once the server has named it.
	version atomic.Pointer[string]

	mu    sync.Mutex
	oauth *clientcredentials.Config // may be nil
	token *oauth2.Token
}

func (s *session) useHTTP(ctx context.Context, e resource.MCPEndpoint, o Options) (err error) {
	h, _ := e.HTTP()
	w := &webClient{session: s, base: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: deadpeer.Dial, ForceAttemptHTTP2: true,
		MaxIdleConnsPerHost: 16, IdleConnTimeout: deadpeer.IdleHTTP, MaxResponseHeaderBytes: maxHeader,
	}}
	if w.url, err = url.Parse(h.URL); err != nil {
		return errors.New("the url is invalid")
	}
	env, secret := withStore(o.Env, h.Auth.SecretStore), make(map[string]string)
	if w.headers, err = resolve(ctx, env, "header", h.Headers, secret); err != nil {
		return err
	}
	for name, value := range w.headers {
		// A secret from a file often ends with a line break.
		if w.headers[name] = strings.TrimSpace(value); !httpguts.ValidHeaderFieldValue(w.headers[name]) {
			return fmt.Errorf("header %s: the value has a line break or a control character", name)
		}
	}
	if a := h.Auth.OAuth2; a != nil {
		const name = "secretKeyRef"
		values, err := resolve(ctx, env, "oauth2", []resource.NameValuePair{{Name: name, SecretKeyRef: a.SecretKeyRef}}, secret)
		if err != nil {
			return err
		}
		w.oauth = &clientcredentials.Config{ClientID: a.ClientID, ClientSecret: strings.TrimSpace(values[name]), TokenURL: a.Issuer, Scopes: a.Scopes}
		// The query of the URL is left out, because it can have a key.
		server := url.URL{Scheme: w.url.Scheme, Host: strings.ToLower(w.url.Host), Path: w.url.Path, RawPath: w.url.RawPath}
		w.oauth.EndpointParams = url.Values{resourceParameter: {server.String()}}
		if a.Audience != "" {
			w.oauth.EndpointParams.Set("audience", a.Audience)
		}
	}
	if h.Auth.SPIFFE != nil {
		w.jwt = jwtOf(h.Auth.SPIFFE.JWT, o.JWT)
	}
	settings := map[string]string{"url": h.URL}
	maps.Copy(settings, w.headers)
	maps.Copy(settings, secret)
	s.web, s.secrets = w, secrettext.NewHider(settings, secret)

	client := &http.Client{Transport: w}
	s.transport = &mcp.StreamableClientTransport{Endpoint: h.URL, HTTPClient: client, MaxEventSize: o.MaxMessage, DisableStandaloneSSE: true}
	if e.SSE != nil {
		s.transport = &mcp.SSEClientTransport{Endpoint: h.URL, HTTPClient: client, MaxEventSize: o.MaxMessage}
	}
	return nil
}

func jwtOf(j *resource.MCPJWT, source func(audience string) (string, bool)) func() (header, value string, err error) {
	return func() (string, string, error) {
		if source == nil {
			return "", "", errors.New("auth.spiffe needs a sidecar with an identity: turn on mTLS")
		}
		token, ok := source(j.Audience)
		if !ok {
			return "", "", fmt.Errorf("the sidecar has no JWT for the audience %q: start sentry with --jwt-enabled, and add the audience to "+
				"--sentry-request-jwt-audiences, or to the annotation dapr.io/sentry-request-jwt-audiences", j.Audience)
		}
		return j.Header, j.HeaderValuePrefix + token, nil
	}
}

// noteVersion is an mcp.Middleware. The SDK tells the negotiated version only to a connection that is not wrapped.
func (w *webClient) noteVersion(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, req mcp.Request) (mcp.Result, error) {
		res, err := next(ctx, method, req)
		if hello, ok := res.(*mcp.InitializeResult); ok && hello != nil {
			w.version.Store(&hello.ProtocolVersion)
		}
		return res, err
	}
}

// RoundTrip implements http.RoundTripper. Its errors are faults, and include the statuses from 400.
func (w *webClient) RoundTrip(req *http.Request) (*http.Response, error) {
	var connected atomic.Bool
	req = req.Clone(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	if err := w.authorize(req); err != nil {
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, &fault{kindOf(err), err}
	}
	if v := w.version.Load(); v != nil {
		req.Header.Set(versionHeader, *v)
	}
	tracing.FromContext(req.Context()).WriteHeader(req.Header)
	res, err := w.base.RoundTrip(req)
	switch {
	case err != nil && connected.Load():
		return nil, &fault{interrupted, err}
	case err != nil:
		return nil, unreachable(err)
	case res.StatusCode >= http.StatusBadRequest:
		defer res.Body.Close()
		return nil, refusalOf(res, req.Header.Get(sessionHeader) != "")
	}
	if media, _, _ := mime.ParseMediaType(res.Header.Get("Content-Type")); media == "text/event-stream" {
		return res, nil // the SDK limits each event
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, int64(w.session.maxMessage)+1))
	if err != nil {
		return nil, &fault{interrupted, err}
	}
	if len(body) > w.session.maxMessage {
		return nil, &fault{permanent, w.session.tooLarge()}
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, nil
}

// authorize adds the credentials. A redirect, or the first event of SSE, must not lead them or a call elsewhere.
func (w *webClient) authorize(req *http.Request) error {
	if originOf(req.URL) != originOf(w.url) {
		return fmt.Errorf("the server refers the sidecar to %.200s, which is not the origin of its url; if you trust that one, write it into the url", originOf(req.URL))
	}
	for name, value := range w.headers {
		req.Header.Set(name, value)
	}
	req.Host = cmp.Or(req.Header.Get("Host"), req.Host)
	if w.jwt != nil {
		header, value, err := w.jwt()
		if err != nil {
			return err
		}
		req.Header.Set(header, value)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.oauth == nil {
		return nil
	}
	if !w.token.Valid() {
		token, err := w.newToken(req.Context())
		if err != nil {
			return fmt.Errorf("get a token from auth.oauth2.issuer: %w", err)
		}
		w.token = token
	}
	w.token.SetAuthHeader(req)
	return nil
}

func originOf(u *url.URL) string {
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	return u.Scheme + "://" + net.JoinHostPort(strings.ToLower(u.Hostname()), port)
}

// newToken asks for a token for this server, as MCP demands. Some issuers, such as Entra ID, refuse that and go by
// the scopes alone. The caller holds w.mu.
func (w *webClient) newToken(ctx context.Context) (*oauth2.Token, error) {
	token, err := w.requestToken(ctx, w.oauth)
	refused, ok := errors.AsType[*statusError](err)
	invalid := ok && (refused.code == http.StatusBadRequest || refused.code == http.StatusForbidden)
	if !invalid || !w.oauth.EndpointParams.Has(resourceParameter) {
		return token, err
	}
	plain := *w.oauth
	plain.EndpointParams = maps.Clone(plain.EndpointParams)
	plain.EndpointParams.Del(resourceParameter)
	token, plainErr := w.requestToken(ctx, &plain)
	if plainErr != nil {
		return nil, fmt.Errorf("%w; without the parameter resource: %w", err, plainErr)
	}
	w.oauth = &plain
	return token, nil
}

func (w *webClient) requestToken(ctx context.Context, config *clientcredentials.Config) (*oauth2.Token, error) {
	token, err := config.Token(context.WithValue(ctx, oauth2.HTTPClient, &http.Client{
		Transport: w.base, Timeout: tokenTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}))
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		code := refused.Response.StatusCode
		if err = (&statusError{code, fmt.Sprintf("%.100s", refused.ErrorCode)}); code >= http.StatusInternalServerError || code == http.StatusTooManyRequests {
			err = &fault{busy, err}
		}
	} else if failed, ok := errors.AsType[*url.Error](err); ok {
		err = unreachable(failed.Err)
	}
	return token, err
}

// unreachable classifies an error that came before the server had a request.
func unreachable(err error) error {
	if errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError)) {
		return &fault{permanent, err}
	}
	return &fault{busy, err}
}

type statusError struct {
	code    int
	excerpt string
}

func (e *statusError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("the server responds with %d %s: %s", e.code, http.StatusText(e.code), e.excerpt), ": ")
}

func refusalOf(res *http.Response, inSession bool) error {
	excerpt, _ := io.ReadAll(io.LimitReader(res.Body, maxExcerpt))
	err := &statusError{res.StatusCode, strings.TrimSpace(string(excerpt))}
	switch code := res.StatusCode; {
	case code == http.StatusUnauthorized, code == http.StatusForbidden:
		err.excerpt = "check the headers and the auth of the MCPServer" // the body may quote a token
		return &fault{stale, err}
	case code == http.StatusTooManyRequests, code == http.StatusServiceUnavailable:
		return &fault{busy, err}
	case code >= http.StatusInternalServerError:
		return &fault{interrupted, err}
	case inSession && (code == http.StatusNotFound || code == http.StatusBadRequest): // many servers respond with 400 after their restart
		return &fault{stale, err}
	}
	return &fault{permanent, err}
}
