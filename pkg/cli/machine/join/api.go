package join

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/network/crosssite"
	"github.com/hyperdapr/dapr/pkg/network/sameuser"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// sidecarWait is how long a request of the local app waits for a sidecar.
	sidecarWait = 10 * time.Second
	// workerPause delays each refusal of a workflow worker after the first. The SDKs for Go and Python try again at
	// once, and print each failure.
	workerPause = time.Minute
	// maxStreams is the number of running gRPC calls on one connection of the local app.
	maxStreams = 10_000
	// headerTimeout is how long a client may take for the headers of a request. An app may stop at a breakpoint.
	headerTimeout = 5 * time.Minute
)

// serveAPI serves the local ports until ctx ends. Only programs of the same user may use them, and no website.
func (s *Session) serveAPI(ctx context.Context) {
	guard := sameuser.Guard{Advice: `it acts in the cluster, so run the app as the user of "dapr run --join"`}
	for grpc, listeners := range map[bool][]net.Listener{false: s.o.HTTP, true: s.o.GRPC} {
		server := &http.Server{
			Handler: apiPort{s, grpc}, BaseContext: func(net.Listener) context.Context { return ctx },
			Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: maxStreams},
			ReadHeaderTimeout: headerTimeout, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		}
		server.Protocols.SetHTTP1(!grpc)
		server.Protocols.SetUnencryptedHTTP2(true)
		context.AfterFunc(ctx, func() { server.Close() })
		for _, l := range listeners {
			s.running.Go(func() {
				s.fail(fmt.Errorf("serve the Dapr API on %s: %w", l.Addr(), server.Serve(guard.Listener(l))))
			})
		}
	}
}

// apiPort passes the requests of one local port to a sidecar.
type apiPort struct {
	session *Session
	grpc    bool
}

func (p apiPort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e := p.pass(w, r)
	switch {
	case e == nil:
	case p.grpc:
		w.Header().Set("Content-Type", "application/grpc")
		setStatus(w.Header(), e)
	default:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(e.HTTP)
		_ = json.NewEncoder(w).Encode(e) // fails if the client has gone
	}
}

func setStatus(h http.Header, e *apierror.Error) {
	h.Set("Grpc-Status", strconv.Itoa(int(e.GRPC)))
	var message []byte
	for _, b := range []byte(e.Message) {
		if b < ' ' || b > '~' || b == '%' { // only these: gRPC for Node.js does not undo the escapes of punctuation
			message = fmt.Appendf(message, "%%%02X", b)
		} else {
			message = append(message, b)
		}
	}
	h.Set("Grpc-Message", string(message))
}

// pass responds to a request, or returns an error and writes nothing.
func (p apiPort) pass(w http.ResponseWriter, r *http.Request) *apierror.Error {
	if reason := crosssite.Refusal(r, nil); reason != "" {
		return refused(reason)
	}
	rule := ruleFor(r.Method, r.URL)
	if rule.always {
		return refused(rule.reason)
	}
	waiting, cancel := context.WithTimeout(r.Context(), sidecarWait)
	defer cancel()
	for l := p.session.choose(waiting, nil); l != nil; l = p.session.choose(waiting, l) {
		if rule.reason != "" && !l.wire.Welcome.IsApp {
			p.session.mu.Lock()
			first := p.session.warnOnce("Refused a request of the app: " + rule.reason) // SDKs tend to retry in silence
			p.session.mu.Unlock()
			if !first && rule.reason == noWorkers {
				backoff.Sleep(r.Context(), workerPause)
			}
			return refused(rule.reason)
		}
		err := p.forward(w, r, l)
		if err == nil {
			return nil
		}
		if !errors.Is(err, errNotSent) {
			return interrupted(err)
		}
		if !backoff.Sleep(waiting, firstPause) {
			break
		}
	}
	return apierror.New("ERR_JOIN_UNAVAILABLE", http.StatusServiceUnavailable, codes.Unavailable,
		"the session has had no connection to a sidecar in the cluster for %s, so the request was not sent: try again", sidecarWait)
}

func refused(reason string) *apierror.Error {
	return apierror.New("ERR_JOIN_REFUSED", http.StatusForbidden, codes.PermissionDenied, "%s", reason)
}

func interrupted(err error) *apierror.Error {
	return apierror.New("ERR_JOIN_INTERRUPTED", http.StatusBadGateway, codes.Unavailable,
		"the connection to the sidecar in the cluster has ended, and it may have processed the request: %w", err)
}

// forward sends a request over a link, and copies the response. After an error it has written nothing.
func (p apiPort) forward(w http.ResponseWriter, r *http.Request, l *link) (failure error) {
	l.requests.Add(1)
	defer l.requests.Add(-1)
	body := &requestBody{body: r.Body, interrupts: r.ProtoMajor > 1}
	defer body.closed.Store(true) // the transport may outlive the handler
	// An HTTP/1.1 connection whose request is not read to its end cannot carry another one.
	closeIfUnread := func() {
		if r.ProtoMajor == 1 && r.ContentLength != 0 && !body.ended.Load() {
			w.Header().Set("Connection", "close")
		}
	}
	proxy := httputil.ReverseProxy{
		Transport: l.http, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		Rewrite: p.rewrite,
		ModifyResponse: func(res *http.Response) error {
			closeIfUnread()
			if p.grpc {
				res.Body = &grpcResponse{ReadCloser: res.Body, response: res}
			}
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) {
			closeIfUnread()
			failure = err
		},
	}
	if p.grpc {
		proxy.Transport = l.grpc
	}
	w.Header()["Content-Type"] = nil                     // or net/http would guess one for a response that has none
	_ = http.NewResponseController(w).EnableFullDuplex() // HTTP/2 is always duplex
	attempt := r.WithContext(r.Context())
	attempt.Body = body // The proxy closes it, which for the request's own would wait until the app has sent the rest.
	proxy.ServeHTTP(w, attempt)
	return failure
}

// rewrite adds the session's mark, and undoes what ReverseProxy does for public servers.
func (p apiPort) rewrite(r *httputil.ProxyRequest) {
	to := r.Out.URL
	to.Scheme, to.Host, to.RawQuery = "http", "localhost", r.In.URL.RawQuery
	if to.RawPath != "" && !strings.HasPrefix(to.RawPath, "//") {
		to.Opaque = to.RawPath // or one character such as "|" would undo all escapes
	}
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values, ok := r.In.Header[name]; ok {
			r.Out.Header[name] = values
		}
	}
	r.Out.Header.Set("Baggage", joinapi.Mark(p.session.o.Hello.Name, r.In.Header.Values("Baggage")...))
}

// requestBody is the body of one attempt. If it is unread, it stays open for the next attempt.
type requestBody struct {
	body io.ReadCloser
	// interrupts says that closing body interrupts its Read. A gRPC stream cannot end while the transport waits for
	// the app's next message.
	interrupts          bool
	read, ended, closed atomic.Bool
}

func (b *requestBody) Read(p []byte) (int, error) {
	b.read.Store(true)
	if b.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := b.body.Read(p)
	if errors.Is(err, io.EOF) {
		b.ended.Store(true)
	}
	return n, err
}

func (b *requestBody) Close() error {
	b.closed.Store(true)
	if b.interrupts && b.read.Load() {
		return b.body.Close()
	}
	return nil
}

// grpcResponse ends a response that breaks off with the status Unavailable, after which SDKs connect again. A reset of the
// stream would be Internal.
type grpcResponse struct {
	io.ReadCloser
	response *http.Response
}

func (b *grpcResponse) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		b.response.Trailer = make(http.Header)
		setStatus(b.response.Trailer, interrupted(err))
		err = io.EOF
	}
	return n, err
}
