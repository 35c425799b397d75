package app

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/idleconn"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// tokenHeader is the header for Options.Token.
const tokenHeader = "Dapr-Api-Token"

// httpApp calls an app over HTTP/1.1 or HTTP/2, with or without TLS.
type httpApp struct {
	scheme, address string
	token           []string
	health          string
	transport       idleCloser
	observe         func(*Request, *Response, time.Duration) // may be nil
}

// idleCloser is an http.RoundTripper that keeps connections.
type idleCloser interface {
	http.RoundTripper
	CloseIdleConnections()
}

func newHTTPApp(o Options, address string) *httpApp {
	t := newRenewedTransport(o)
	a := &httpApp{scheme: "http", address: address, transport: t, observe: o.Observe}
	if o.Dial != nil {
		remote := t.create()
		remote.IdleConnTimeout = remoteIdle
		a.transport = joinapi.SendOnce(remote)
	} else if o.Protocol == HTTP {
		a.transport = newClient(t)
	}
	if o.Protocol.secure() {
		a.scheme = "https"
	}
	if o.Token != "" {
		a.token = []string{o.Token}
	}
	if o.Health != nil {
		a.health = o.Health.Path
	}
	return a
}

func newTransport(p Protocol) *http.Transport {
	t := &http.Transport{
		DialContext:         dial,
		DisableCompression:  true, // or the transport would decompress responses
		MaxIdleConnsPerHost: 1 << 10,
		IdleConnTimeout:     maxIdle,
		Protocols:           new(http.Protocols),
	}
	switch p {
	case H2C, GRPC:
		t.Protocols.SetUnencryptedHTTP2(true)
		t.IdleConnTimeout = idleconn.Timeout // an HTTP/2 server says which requests it has not read
	case HTTPS, GRPCS:
		t.Protocols.SetHTTP1(true)
		t.Protocols.SetHTTP2(true)
		t.TLSClientConfig = insecureTLS()
	default:
		t.Protocols.SetHTTP1(true)
	}
	return t
}

// insecureTLS accepts every certificate. Dapr does not check the certificate of the
// sidecar's own app, which is often self-signed.
func insecureTLS() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true} //nolint:gosec // see above
}

func (a *httpApp) close() error {
	a.transport.CloseIdleConnections()
	return nil
}

func (a *httpApp) invoke(ctx context.Context, req *Request) (*Response, error) {
	if a.token != nil {
		req.Header[tokenHeader] = a.token
	}
	start := time.Now()
	resp, err := a.roundTrip(ctx, req)
	if err == nil && a.observe != nil {
		a.observe(req, resp, time.Since(start))
	}
	return resp, err
}

// roundTrip sends a call so that its error shows a failure to connect. Our own client needs no trace for that, because it
// returns the error of its dial.
func (a *httpApp) roundTrip(ctx context.Context, req *Request) (*Response, error) {
	if _, own := a.transport.(*client); own && req.Body == nil && len(req.Data) <= SmallBody {
		return RoundTrip(ctx, a.transport, a.url(req), req)
	}
	ctx, mark := traceConnecting(ctx)
	resp, err := RoundTrip(ctx, a.transport, a.url(req), req)
	return resp, mark(err)
}

// url returns the URL of a call.
func (a *httpApp) url(req *Request) *url.URL {
	to := &url.URL{Scheme: a.scheme, Host: a.address, Path: "/" + strings.TrimPrefix(req.Path, "/"), RawQuery: req.Query}
	if plain, err := url.PathUnescape(req.RawPath); err == nil && plain != "" {
		to.Path, to.RawPath = plain, req.RawPath
	}
	return to
}

// RoundTrip sends a call as an HTTP request to a server. It may change the header
// of the request.
func RoundTrip(ctx context.Context, rt http.RoundTripper, to *url.URL, req *Request) (*Response, error) {
	if req.DataType != "" && req.Header["Content-Type"] == nil {
		req.Header["Content-Type"] = []string{"application/x-protobuf"}
	}
	out := (&http.Request{
		Method:        req.Verb,
		URL:           to,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        req.Header,
		ContentLength: req.ContentLength,
		Host:          to.Host,
	}).WithContext(ctx)
	if out.Method == "" {
		out.Method = http.MethodPost
	}
	if req.Body != nil {
		out.Body = io.NopCloser(req.Reader())
		addTrailer(out, req.Trailer)
		if detached, ok := req.Body.(*detachedBody); ok {
			out.GetBody = detached.reopen
		}
	} else if len(req.Data) > 0 {
		out.Body = io.NopCloser(bytes.NewReader(req.Data))
		out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(req.Data)), nil }
	}
	if req.Upgrade != "" {
		return upgrade(rt, out, req)
	}
	resp, err := send(rt, out)
	if err != nil {
		return nil, err
	}
	return fromHTTP(resp)
}

func send(rt http.RoundTripper, req *http.Request) (resp *http.Response, err error) {
	_, marked := req.Header[RepeatedHeader]
	if t, ok := rt.(*http.Transport); ok {
		resp, err = transportRoundTrip(t, req)
	} else {
		resp, err = rt.RoundTrip(req)
	}
	repeatFailed := err != nil && !marked && req.Header[RepeatedHeader] != nil
	if repeatFailed && (DialFailed(err) || errors.As(err, new(unreadError))) {
		return nil, interrupted(err.Error()) // only the second attempt has missed the app
	}
	return resp, err
}

// fromHTTP converts a response. It reads a small body of known length, so that
// the connection can be reused and the response fits in one message.
func fromHTTP(in *http.Response) (*Response, error) {
	RemoveHopByHop(in.Header)
	resp := &Response{Status: in.StatusCode, Header: in.Header, Trailer: in.Trailer, Body: in.Body}
	if len(in.Trailer) > 0 && in.Request.Method != http.MethodHead { // HTTP/1.1 has trailers only without a length
		in.ContentLength = -1
		delete(in.Header, "Content-Length")
	}
	if in.ContentLength < 0 && in.Trailer == nil {
		in.Trailer = make(http.Header) // net/http adds those that were not announced
		resp.Trailer = in.Trailer
	}
	if in.ContentLength < 0 || in.ContentLength > SmallBody {
		return resp, nil
	}
	resp.Body = nil
	defer in.Body.Close()
	if in.ContentLength > 0 && in.Request.Method != http.MethodHead && in.StatusCode != http.StatusNoContent && in.StatusCode != http.StatusNotModified {
		resp.Data = make([]byte, in.ContentLength)
		if n, err := io.ReadFull(in.Body, resp.Data); err != nil {
			return nil, fmt.Errorf("the response was cut off after %d of the %d bytes that its Content-Length announces: %w", n, in.ContentLength, err)
		}
	}
	return resp, nil
}

// probe is one health check. Every status 2xx means healthy.
func (a *httpApp) probe(ctx context.Context) (string, error) {
	const noResponse = "500"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.scheme+"://"+a.address+a.health, nil)
	if err != nil {
		return noResponse, err
	}
	if a.token != nil {
		req.Header[tokenHeader] = a.token
	}
	resp, err := a.transport.RoundTrip(req)
	if err != nil {
		return noResponse, err
	}
	defer resp.Body.Close()
	status := strconv.Itoa(resp.StatusCode)
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return status, fmt.Errorf("GET %s responded with %s", a.health, resp.Status)
	}
	return status, nil
}
