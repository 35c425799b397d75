// Package grpcapi serves the gRPC API: it checks, measures and logs every call,
// and converts errors to gRPC statuses.
package grpcapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Options configure a server. The zero value has no authentication and the
// limits of grpc-go.
type Options struct {
	// MaxMessage is the largest message in either direction, in bytes; 0 means
	// grpc-go's default.
	MaxMessage int
	// ExplainLimit makes the error for a larger message name --max-body-size. For that, the
	// server reads messages of up to four times MaxMessage before it refuses them.
	ExplainLimit bool
	// MaxHeader is the largest size of a request's metadata, in bytes; 0 means
	// grpc-go's default.
	MaxHeader int
	// Token, if set, is required in the metadata "dapr-api-token" of every
	// call.
	Token string
	// Methods are the methods of the Dapr service, from all building blocks.
	// Without them, the server offers neither the service nor reflection.
	Methods []Methods
	// Services are the services that building blocks have of their own.
	Services []Service
	// Unknown handles calls to services that are not registered, which are
	// passed on to apps. It belongs to the API group "invoke". If it is nil or
	// denied by the Configuration, such calls get Unimplemented.
	Unknown grpc.StreamHandler
	// Credentials secure the connections. Nil means plain text.
	Credentials credentials.TransportCredentials
	// Grace is how long running calls may continue after Serve's context has
	// ended.
	Grace time.Duration

	// Log receives failed calls. It may be nil.
	Log *slog.Logger
	// Symptoms records the calls that are refused. It may be nil.
	Symptoms *diagnostics.Recorder
	// Load limits the memory of requests, and learns of their refusals. It may be nil. If it has a memory limit, Extra must
	// force the codec of package peer, which sends encoded responses.
	Load *admission.Load
	// Settings are in use until Apply replaces them.
	Settings

	// Extra are more options for grpc-go, such as a stats handler or
	// interceptors, which run after those of this package.
	Extra []grpc.ServerOption
}

// Settings can be replaced while the server runs. The zero value offers every
// operation.
type Settings struct {
	// Filter holds the allow and deny lists of the Configuration.
	Filter apifilter.Filter
	// APILog, if set, receives one line per call, at level info.
	APILog *slog.Logger
	// Metrics, if set, records every call. Servers may share it.
	Metrics *Metrics
	// Errors counts error codes. It may be nil.
	Errors *apierror.Counter
	// Tracer makes a span for each call. It may be nil.
	Tracer *tracing.Tracer
}

// current holds the settings that a call uses from start to end.
type current struct {
	Settings
	refused      map[string]error // by full method names
	refusesProxy bool
}

// idleTimeout is how long a connection stays open without a call. Clients connect
// again for their next call.
const idleTimeout = 5 * time.Minute

// streamWorkers is more than the number of cores, because a stream or a waiting call keeps its goroutine.
const streamWorkers = 64

// The windows of flow control are fixed, in bytes. To adjust them, grpc-go would send a ping for almost every message.
const streamWindow, connWindow = 1 << 20, 16 << 20

// Server is a gRPC server. Register services before Serve.
type Server struct {
	grpc     *grpc.Server
	token    []byte
	limit    messageLimit
	methods  map[string]method
	current  atomic.Pointer[current]
	running  atomic.Int64 // calls
	used     atomic.Bool
	grace    time.Duration
	log      *slog.Logger
	ignored  *jsonbody.Warner
	symptoms *diagnostics.Recorder
	load     *admission.Load
}

var _ grpc.ServiceRegistrar = (*Server)(nil)

// New returns a server.
func New(o Options) *Server {
	s := &Server{token: []byte(o.Token), methods: make(map[string]method), grace: o.Grace, log: o.Log, symptoms: o.Symptoms, load: o.Load}
	if s.log == nil {
		s.log = telemetry.Discard()
	}
	s.ignored = jsonbody.NewWarner(s.log)
	options := []grpc.ServerOption{
		grpc.UnaryInterceptor(s.unary),
		grpc.StreamInterceptor(s.stream),
		// Reusing goroutines saves the time to grow their stacks. If all are
		// busy, a call gets a new one.
		grpc.NumStreamWorkers(streamWorkers),
		grpc.StaticStreamWindowSize(int32(streamWindowFor(o.Load.Memory().Limit()))), grpc.StaticConnWindowSize(connWindow),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: idleTimeout}),
		// Apps and SDKs send pings often, even without a running call.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	}
	received := cmp.Or(o.MaxMessage, defaults.MaxBodySize)
	if o.MaxMessage > 0 {
		if o.ExplainLimit {
			s.limit = messageLimit(o.MaxMessage)
			received = s.limit.transport()
		}
		options = append(options, grpc.MaxRecvMsgSize(received), grpc.MaxSendMsgSize(o.MaxMessage))
	}
	if o.MaxHeader > 0 {
		options = append(options, grpc.MaxHeaderListSize(uint32(o.MaxHeader)))
	}
	if o.Credentials != nil {
		options = append(options, grpc.Creds(o.Credentials))
	}
	if o.Unknown != nil {
		options = append(options, grpc.UnknownServiceHandler(o.Unknown))
	}
	s.grpc = grpc.NewServer(append(options, o.Extra...)...)
	var registrar grpc.ServiceRegistrar = s.grpc
	if o.Load.Memory().Limit() > 0 {
		registrar = pacingRegistrar{s, received}
	}
	if len(o.Methods) > 0 {
		s.methods = register(registrar, o.Methods)
		s.registerReflection(o.Unknown)
	}
	for _, own := range o.Services {
		own.register(registrar, s.methods)
	}
	s.Apply(o.Settings)
	return s
}

// Apply replaces the settings. Running calls keep the old ones.
func (s *Server) Apply(set Settings) {
	s.current.Store(&current{Settings: set, refused: refusedMethods(s.methods, set.Filter), refusesProxy: !set.Filter.Allows(proxied)})
}

// Used reports whether the server has admitted a call, other than that of a tool.
func (s *Server) Used() bool { return s.used.Load() }

// RegisterService implements grpc.ServiceRegistrar.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	s.grpc.RegisterService(desc, impl)
}

// Serve responds to calls until ctx ends. It then waits up to Options.Grace for
// running calls and cuts off the rest. It closes the listeners and can be
// called once. An error means that a listener failed or calls were cut off.
func (s *Server) Serve(ctx context.Context, listeners ...net.Listener) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, l := range listeners {
		g.Go(func() error {
			if err := s.grpc.Serve(socket.Listener(deadpeer.Listener(l))); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
				return fmt.Errorf("serve gRPC on %s: %w", l.Addr(), err)
			}
			return nil
		})
	}
	g.Go(func() error {
		<-ctx.Done()
		return s.shutdown()
	})
	return g.Wait()
}

// Stop cuts off all calls, and ends the goroutines that New has started. Only a server whose Serve has not returned needs it.
func (s *Server) Stop() { s.grpc.Stop() }

func (s *Server) shutdown() error {
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		s.grpc.GracefulStop()
	}()
	grace := time.NewTimer(s.grace)
	defer grace.Stop()
	select {
	case <-finished:
		return nil
	case <-grace.C:
	}
	running := s.running.Load() // the others are connections without a call
	s.grpc.Stop()
	<-finished
	if running > 0 {
		return fmt.Errorf("%d gRPC calls were cut off, because they took longer than the %s for a graceful end", running, s.grace)
	}
	return nil
}
