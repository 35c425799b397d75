package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Options configure a server. The zero value has no routes and no limits.
type Options struct {
	// Routes are the operations of all building blocks.
	Routes []Route
	// Fallback handles requests without a route, which is service invocation by
	// header. It belongs to the API group "invoke". If it is nil or denied by
	// the Configuration, such requests get status 404.
	Fallback HandlerFunc
	// Public serves only the public routes, without CORS, API token and
	// middleware components.
	Public bool

	// MaxBody is the largest request body in bytes; 0 means no limit.
	MaxBody int64
	// MaxHeader is the largest request header in bytes; 0 means net/http's
	// default.
	MaxHeader int
	// DisableH2C refuses HTTP/2 without TLS.
	DisableH2C bool
	// Origins are the origins that CORS allows: "*" or a comma-separated list.
	// Empty turns CORS off.
	Origins string
	// RefuseWebsites refuses requests of websites that Origins does not allow.
	RefuseWebsites bool
	// Token, if set, is required in every request except health checks.
	Token string
	// Grace is how long running requests may continue after Serve's context has
	// ended.
	Grace time.Duration

	// Log receives failed calls, and the ignored fields of requests. It may be nil.
	Log *slog.Logger
	// Symptoms records the requests that are refused. It may be nil.
	Symptoms *diagnostics.Recorder
	// Load limits the memory of requests, and learns of their refusals. It may be nil.
	Load *admission.Load
	// Settings are in use until Apply replaces them.
	Settings
}

// Settings can be replaced while the server runs. The zero value offers every
// route.
type Settings struct {
	// Filter holds the allow and deny lists of the Configuration.
	Filter apifilter.Filter
	// APILog, if set, logs every call.
	APILog *APILog
	// Metrics, if set, records every call. Servers may share it.
	Metrics *Metrics
	// Errors counts error codes. It may be nil.
	Errors *apierror.Counter
	// Tracer makes a span for each call. It may be nil.
	Tracer *tracing.Tracer
	// Pipeline runs the middleware components for each request except health checks. It may
	// be nil.
	Pipeline Pipeline
}

// Pipeline passes a request through middleware, which responds or calls next. Middleware may
// change the request. An error means that nothing was written.
type Pipeline func(w http.ResponseWriter, r *http.Request, next http.Handler) error

// idleTimeout closes connections whose client sends no request, or no more of a
// body. Most clients close their idle connections earlier.
const idleTimeout = 5 * time.Minute

// Server serves the HTTP API.
type Server struct {
	o       Options
	http    *http.Server
	current atomic.Pointer[api]
	running atomic.Int64 // requests
	unused  sync.Map     // the connections without a request, as keys
}

// New returns a server. It panics if two routes overlap, because that is a
// mistake in the program.
func New(o Options) *Server {
	if o.Log == nil {
		o.Log = telemetry.Discard()
	}
	s := &Server{o: o}
	base := jsonbody.NewWarner(o.Log).Attach(context.Background())
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(!o.DisableH2C)
	s.http = &http.Server{
		Handler:           s,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    o.MaxHeader,
		Protocols:         protocols,
		ErrorLog:          slog.NewLogLogger(o.Log.Handler(), slog.LevelWarn),
		BaseContext:       func(net.Listener) context.Context { return base },
		ConnState:         s.track,
	}
	s.http.RegisterOnShutdown(s.closeUnused)
	s.Apply(o.Settings)
	return s
}

// Apply replaces the settings. Running requests keep the old ones.
func (s *Server) Apply(set Settings) { s.current.Store(newAPI(s.o, set)) }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.running.Add(1)
	defer s.running.Add(-1)
	limited := limitBody(r, s.o.MaxBody)
	if r.ProtoMajor == 1 && r.Body != http.NoBody {
		defer limited.discardRest(w) // runs after stop, when no other goroutine reads
		body := newTimedBody(w, r.Body)
		defer body.stop()
		r.Body = body
	}
	s.current.Load().serve(w, r)
}

// Serve serves requests until ctx ends. It then waits up to Options.Grace for running requests
// and aborts the rest. It closes the listeners and can be called once. An error means that a
// listener failed or requests were aborted.
func (s *Server) Serve(ctx context.Context, listeners ...net.Listener) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, l := range listeners {
		g.Go(func() error {
			if err := s.http.Serve(socket.Listener(deadpeer.Listener(l))); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("serve HTTP on %s: %w", l.Addr(), err)
			}
			return nil
		})
	}
	g.Go(func() error {
		<-ctx.Done()
		return s.shutdown(context.WithoutCancel(ctx))
	})
	return g.Wait()
}

func (s *Server) track(conn net.Conn, state http.ConnState) {
	if state == http.StateNew {
		s.unused.Store(conn, nil)
	} else {
		s.unused.Delete(conn)
	}
}

// closeUnused closes the connections without a request. Browsers and other clients
// open some in advance, and Shutdown would wait 5 seconds for their first request.
func (s *Server) closeUnused() {
	s.unused.Range(func(conn, _ any) bool {
		_ = conn.(net.Conn).Close()
		return true
	})
}

func (s *Server) shutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.o.Grace)
	defer cancel()
	if s.http.Shutdown(ctx) == nil {
		return nil
	}
	running := s.running.Load() // the others are connections without a request
	_ = s.http.Close()
	if running > 0 {
		return fmt.Errorf("%d HTTP requests were cut off, because they took longer than the %s for a graceful end", running, s.o.Grace)
	}
	return nil
}
