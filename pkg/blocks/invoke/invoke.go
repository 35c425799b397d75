// Package invoke is service invocation: apps call each other by app id, through
// their two sidecars.
package invoke

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Options configures a Block.
type Options struct {
	// AppID and Namespace identify this sidecar's app. An empty Namespace means "default".
	AppID, Namespace string
	// InProject says that Namespace is that of an isolated project.
	InProject bool
	// OwnCallersOnly says that only sidecars of the same user and machine can call this one.
	OwnCallersOnly bool
	// App is the app of this sidecar. Nil means that it has no port.
	App *app.Channel
	// Gate is closed while the app is being stopped. The calls of other sidecars then go to other replicas. It may be nil.
	Gate *app.Gate
	// Sessions get the calls that are marked for them. It may be nil.
	Sessions *join.Registry
	// Middleware returns the pipeline for calls of an HTTP app, or nil. It may be nil.
	Middleware func(*resource.Configuration) httpapi.Pipeline
	// OpenResolver opens the name resolution that the Configuration chooses. It finds
	// other sidecars. The block closes it.
	OpenResolver func(context.Context, resource.NameResolution) (nameresolution.Resolver, error)
	// Registry is the directory with the secrets of this user's sidecars (see package instances). It may be empty.
	Registry string
	// InternalPort is the internal port of other sidecars if the resolver finds only
	// their host, as DNS does.
	InternalPort int
	// HostAddress is the address of this host for the headers X-Forwarded-For and
	// Forwarded. Empty means that they are not added.
	HostAddress string
	// Credentials returns the TLS credentials for the connection to a sidecar. Nil
	// means no TLS.
	Credentials func(peer.Target) credentials.TransportCredentials
	// LookupHost returns the IP addresses of a host name that the resolver has found. Nil means DNS.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Dial opens the gRPC connections to other sidecars. Nil means TCP. Direct connections do not use it.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// DisableDirect sends all calls to other sidecars over gRPC.
	DisableDirect bool
	// MaxBodySize is the size limit of bodies that do not fit in a stream, in bytes.
	// 0 means 4 MiB.
	MaxBodySize int
	// Retry is the retry policy for calls to other sidecars. Nil means resiliency.ServiceRetries.
	Retry *resiliency.Policy
	// Rules are the declared policies for calls to apps and endpoints.
	Rules *resiliency.Rules
	// Metrics is where the metrics are registered. It may be nil.
	Metrics *telemetry.Metrics
	// Tracer makes a span for each call of the app. It may be nil.
	Tracer *tracing.Tracer
	Log    *slog.Logger
	// Work holds the calls to apps that are scaled to zero. It may be nil.
	Work *workload.Tracker
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	// Symptoms records failures. It may be nil.
	Symptoms *diagnostics.Recorder
}

// Block calls other apps, and serves the calls from other sidecars. It is safe for concurrent use.
type Block struct {
	o         Options
	peers     *peer.Client
	endpoints *component.Set[*endpoint]
	chains    chains
	tunnels   tunnels
	private   privateSidecars
	access    atomic.Pointer[security.Policy]
	pipeline  atomic.Pointer[httpapi.Pipeline] // nil without middleware
	resolvers *component.Set[nameresolution.Resolver]
	// unresolved has an *unresolved for each callee that is one. lookups is the context of their lookups, and ends with Close.
	unresolved sync.Map
	lookups    context.Context //nolint:containedctx // it is the life of the block
	endLookups context.CancelFunc
	// resolution and control are the settings of the current resolver and access rules. Only Apply uses them.
	resolution *resource.NameResolution
	control    resource.AccessControl
	external   *http.Transport // for targets that are URLs
	// toSidecar has the policies for calls to other sidecars, and once those for all other calls.
	toSidecar, once outbound.Target
	metrics         *metrics

	// Values of the headers that are added to each request.
	caller, callerNamespace, forwardedFor, forwardedHost, forwarded []string
}

var (
	_ block.HTTP    = (*Block)(nil)
	_ block.GRPC    = (*Block)(nil)
	_ block.Checker = (*Block)(nil)
	_ block.Applier = (*Block)(nil)
	_ block.Closer  = (*Block)(nil)
)

var _ peer.Handler = (*Block)(nil)

// New returns a block. It can call other apps after Apply.
func New(o Options) *Block {
	if o.MaxBodySize <= 0 {
		o.MaxBodySize = defaults.MaxBodySize
	}
	o.Namespace = cmp.Or(o.Namespace, "default")
	b := &Block{
		o:         o,
		peers:     peer.NewClient(peer.ClientOptions{Credentials: o.Credentials, MaxBodySize: o.MaxBodySize, DisableDirect: o.DisableDirect, LookupHost: o.LookupHost, Dial: o.Dial}),
		endpoints: component.NewSet(component.Kind[*endpoint]{Log: o.Log}),
		chains:    chains{running: make(map[string]*chain)},
		resolvers: component.NewSet(component.Kind[nameresolution.Resolver]{Log: o.Log}),
		private:   privateSidecars{registry: o.Registry},
		external:  newTransport(nil),
		toSidecar: outbound.Target{Retry: resiliency.ServiceRetries()},
		metrics:   newMetrics(o.Metrics),
		caller:    []string{o.AppID}, callerNamespace: []string{o.Namespace},
	}
	b.lookups, b.endLookups = context.WithCancel(context.Background())
	if o.Retry != nil {
		b.toSidecar.Retry = *o.Retry
	}
	b.toSidecar.Retry = onlyHarmless(b.toSidecar.Retry)
	if o.HostAddress != "" {
		host, _ := os.Hostname()
		b.forwardedFor = []string{o.HostAddress}
		b.forwardedHost = []string{host}
		b.forwarded = []string{fmt.Sprintf("for=%[1]s;by=%[1]s;host=%[2]s", o.HostAddress, host)}
	}
	return b
}

// Close closes all connections and the name resolution.
func (b *Block) Close(ctx context.Context) error {
	b.EndStreams()
	b.endLookups()
	b.external.CloseIdleConnections()
	return errors.Join(b.peers.Close(), b.resolvers.Close(ctx, resolverName))
}

// Invoke calls the method req.Path of the target, which is "app", "app.namespace",
// the name of an endpoint, or a URL. It may change the header of the request. Close
// the response. Errors are of the type *apierror.Error.
func (b *Block) Invoke(ctx context.Context, target string, req *app.Request) (*app.Response, error) {
	resp, err := b.invoke(ctx, target, req)
	if err != nil {
		return nil, errInvoke(target, err)
	}
	return resp, nil
}

func (b *Block) invoke(ctx context.Context, target string, req *app.Request) (*app.Response, error) {
	removeSignalHeaders(req.Header)
	if b.endpoints.Declared(target) {
		resp, err := b.invokeExternal(ctx, target, req)
		b.metrics.calledEndpoint(target, resp, err)
		return resp, err
	}
	if isURL(target) {
		return b.invokeExternal(ctx, target, req)
	}
	if err := setPaths(req); err != nil {
		return nil, err
	}
	describe(ctx, target, req.Path)
	callee, err := b.parse(target)
	if err != nil {
		return nil, err
	}
	b.addCallHeaders(req.Header, callee)
	if b.servesItself(ctx, callee) {
		if err := b.receivePaths(req); err != nil {
			return nil, err
		}
		return b.callServer(ctx, callee.appID, req, b.invokeApp)
	}
	return b.invokePeer(ctx, callee, req)
}

// callServer calls this sidecar's own app or an external server. There are no built-in retries.
func (b *Block) callServer(ctx context.Context, name string, req *app.Request, f func(context.Context, *app.Request) (*app.Response, error)) (*app.Response, error) {
	return b.call(ctx, &b.once, name, req, func(ctx context.Context, a *attempts) (*app.Response, error) {
		return a.send(req, func(req *app.Request) (*app.Response, error) { return f(ctx, req) })
	})
}

// call makes a call and retries it according to the policies for the app or endpoint. f makes one attempt, with
// attempts.send.
func (b *Block) call(ctx context.Context, base *outbound.Target, name string, req *app.Request, f func(context.Context, *attempts) (*app.Response, error)) (*app.Response, error) {
	if hooks := b.o.Hooks; hooks != nil {
		f = recorded(hooks, name, req, f)
	}
	a := b.chains.begin(req.Header["Traceparent"])
	a.marked = b.marked(req.Header["Baggage"])
	// The values of a trailer appear while the body is read, which a later attempt cannot wait for.
	if req.Body != nil && req.Trailer == nil && (base == &b.toSidecar || b.declaresRetries(name, a)) {
		a.body = newReplay(req, b.replayLimit(name, a))
		defer a.body.finish()
	}
	watched := b.watch(name, req.Path, isRead(req.Verb))
	resp, err := outbound.Call(ctx, b.target(base, name, req.Path, a, func() bool { return !a.consumed }), 0, func(ctx context.Context) (*app.Response, error) {
		a.count++
		before := a.arrivals
		resp, err := f(ctx, a)
		if err == nil {
			_, a.exhausted = resp.Header[exhaustedHeader]
			removeSignals(resp)
		} else if a.arrivals == before {
			err = errclass.NotSent.Mark(err)
		}
		return resp, err
	})
	failure := 0
	if err == nil {
		failure = resp.Failure()
	}
	if err != nil || failure != 0 {
		a.failed()
	}
	watched.end(ctx, failure, err)
	b.record(ctx, name, req.Path, failure, err)
	return resp, err
}

// declaresRetries reports whether a declared policy may retry a call to the app or endpoint.
func (b *Block) declaresRetries(name string, a *attempts) bool {
	declared := b.o.Rules.For(resiliency.ToApp(name))
	return !a.single && declared != nil && declared.Retry != nil && declared.Retry.MaxRetries != 0
}

// replayLimit returns how much of a streamed request is kept for another attempt, in bytes.
func (b *Block) replayLimit(name string, a *attempts) int {
	if b.declaresRetries(name, a) {
		return b.o.MaxBodySize
	}
	return refusedWithin
}

// target returns how to call an app or endpoint: with the policies that the user has declared for
// it, or else like base. Only replayable requests are sent again.
func (b *Block) target(base *outbound.Target, name, method string, a *attempts, replayable func() bool) *outbound.Target {
	if a.single {
		base = &b.once
	}
	declared := b.o.Rules.ForMethod(name, method)
	if declared == nil {
		return base
	}
	policies, target := *declared, *base
	if a.stream {
		policies.Timeout = 0
	}
	if a.marked { // a breakpoint must not stop the calls of others
		policies.Breaker = nil
	}
	if a.single {
		policies.Retry = nil
	} else if declared.Retry != nil {
		retry := *declared.Retry
		retry.Retryable = func(err error) bool {
			return !a.exhausted && (declared.Retry.Retryable == nil || declared.Retry.Retryable(err)) && replayable()
		}
		policies.Retry = &retry
	}
	target.Declared = func() *resiliency.Policies { return &policies }
	return &target
}

// addCallHeaders adds the headers that name the caller and the called app.
func (b *Block) addCallHeaders(h http.Header, c callee) {
	to := []string{c.appID}
	h["Dapr-Caller-App-Id"] = b.caller
	h["Dapr-Callee-App-Id"] = to
	h["Destination-App-Id"] = to
	h["Dapr-Caller-Namespace"] = b.callerNamespace
	if b.forwarded == nil {
		return
	}
	addForwarded(h, "X-Forwarded-For", b.forwardedFor)
	addForwarded(h, "Forwarded", b.forwarded)
	if _, set := h["X-Forwarded-Host"]; !set {
		h["X-Forwarded-Host"] = b.forwardedHost
	}
}

// addForwarded appends a hop to the last value of a header.
func addForwarded(h http.Header, name string, hop []string) {
	if before := h[name]; len(before) > 0 {
		hop = []string{before[len(before)-1] + ", " + hop[0]}
		if len(before) > 1 {
			hop = append(before[:len(before)-1:len(before)-1], hop...)
		}
	}
	h[name] = hop
}

var errNoApp = errors.New("the app takes no calls: give the port it listens on with --app-port")

func (b *Block) invokeApp(ctx context.Context, req *app.Request) (*app.Response, error) {
	if hooks := b.o.Hooks; hooks != nil {
		if resp, err := b.injectFaults(ctx, hooks, req); resp != nil || err != nil {
			return resp, err
		}
	}
	if middleware := b.pipeline.Load(); middleware != nil {
		return b.throughMiddleware(ctx, *middleware, req)
	}
	return b.deliver(ctx, req)
}

// invokePeer calls the sidecar of another app. It retries requests for which that is harmless.
func (b *Block) invokePeer(ctx context.Context, c callee, req *app.Request) (*app.Response, error) {
	metrics := b.metrics.callee(c.appID)
	sent := false
	if req.Trailer == nil { // a request with a trailer cannot be sent again
		req.Header[failoverHeader] = yes
	}
	resp, err := b.call(ctx, &b.toSidecar, c.appID, req, func(ctx context.Context, a *attempts) (resp *app.Response, err error) {
		var failures []failedTry
		err = b.reachOrWake(ctx, c, &a.hold, func(err error) bool { return a.harmless(req, err) }, func(to peer.Target, lastResort bool) (err error) {
			if lastResort {
				req.Header[lastResortHeader] = yes
				defer delete(req.Header, lastResortHeader)
			}
			sent = true
			metrics.sent(unaryType)
			start := time.Now()
			if resp, err = a.send(req, func(req *app.Request) (*app.Response, error) { return b.peers.Invoke(ctx, to, req) }); err != nil {
				if !isStopping(err) { // that is part of every rolling update
					failures = append(failures, failedTry{status.Code(err), time.Since(start)})
				}
				return err
			}
			metrics.received(unaryType, resp.Status, time.Since(start))
			return nil
		})
		// An attempt that finds the app scaled to zero is not a failure if the app then responds.
		if woken := err == nil && a.hold.Waited(); !woken {
			for _, f := range failures {
				metrics.received(unaryType, int(f.code), f.after)
			}
		}
		if err != nil && !a.harmless(req, err) {
			err = harmfulError{err}
		}
		return resp, err
	})
	if err != nil && !sent { // the app has no sidecar, or a circuit breaker is open
		metrics.sent(unaryType)
		metrics.received(unaryType, int(codes.Unavailable), 0)
	}
	return resp, err
}

// failedTry is a request to one sidecar that has got no response.
type failedTry struct {
	code  codes.Code
	after time.Duration
}

// ServeInvoke handles a call from another sidecar. It implements peer.Handler.
func (b *Block) ServeInvoke(ctx context.Context, req *app.Request) (*app.Response, error) {
	if err := b.refuseIfMisdirected(slices.Concat(req.Header["Destination-App-Id"], req.Header["Dapr-Callee-App-Id"])); err != nil {
		return nil, err
	}
	if err := b.refuseIfStopping(req.Header, failoverHeader, lastResortHeader); err != nil {
		return nil, err
	}
	if err := b.receivePaths(req); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	req.Header["Dapr-Callee-App-Id"] = b.caller // this sidecar's app ID
	caller := setCaller(ctx, req.Header, "Dapr-Caller-App-Id", "Dapr-Caller-Namespace")
	metrics := b.metrics.caller(caller.AppID)
	metrics.received.Inc()
	if err := b.checkAccess(ctx, caller, req); err != nil {
		metrics.sent(int(status.Code(err)))
		return nil, err
	}
	_, repeated := req.Header[repeatedHeader]
	leave := b.chains.enter(req.Header["Traceparent"], repeated)
	resp, err := b.serveApp(ctx, req)
	exhausted := leave()
	if err != nil {
		err = forCaller(req, err)
		metrics.sent(int(status.Code(err)))
		return nil, err
	}
	if exhausted && resp.Failure() != 0 {
		resp.Header[exhaustedHeader] = yes
	}
	metrics.sent(resp.Status)
	return resp, nil
}
