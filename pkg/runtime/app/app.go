// Package app calls the app of this sidecar over HTTP or gRPC, and knows whether it is there: see [State].
package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Protocol is the protocol of the app's port.
type Protocol string

// The values of --app-protocol.
const (
	HTTP  Protocol = "http"
	HTTPS Protocol = "https"
	H2C   Protocol = "h2c"
	GRPC  Protocol = "grpc"
	GRPCS Protocol = "grpcs"
)

// ParseProtocol returns the protocol with this name. Empty means http.
func ParseProtocol(s string) (Protocol, error) {
	names := []string{string(HTTP), string(HTTPS), string(H2C), string(GRPC), string(GRPCS)}
	switch p := Protocol(s); p {
	case "":
		return HTTP, nil
	case HTTP, HTTPS, H2C, GRPC, GRPCS:
		return p, nil
	}
	return "", fmt.Errorf("app protocol %q is not one of http, https, h2c, grpc, grpcs%s", s, nearest.Hint(s, names))
}

// IsHTTP reports whether the app receives HTTP requests, not gRPC calls.
func (p Protocol) IsHTTP() bool { return p != GRPC && p != GRPCS }

func (p Protocol) secure() bool { return p == HTTPS || p == GRPCS }

var (
	// ErrUnhealthy is the error of calls while the app fails its health checks.
	ErrUnhealthy error = &unhealthyError{status.Error(codes.Internal, "app is not in a healthy state")}
	// ErrBusy is wrapped by the error of a call that was not made, because MaxConcurrency others
	// were running until its context ended, or while too many requests were waiting.
	ErrBusy = errors.New("the app is busy with other calls")
)

// unhealthyError matches no other status. A plain status would also match the same status in a response of the app,
// which may have got it from another app.
type unhealthyError struct{ error }

func (e *unhealthyError) GRPCStatus() *status.Status { return status.Convert(e.error) }
func (*unhealthyError) Is(target error) bool         { return target == errclass.AppAway }

// Options configures a Channel.
type Options struct {
	// Protocol is HTTP when empty.
	Protocol Protocol
	// Host is 127.0.0.1 when empty.
	Host string
	// Port of the app. Required.
	Port int
	// Dial, if set, connects to an app on another machine, for which Host and Port are only a name. Its error wraps
	// ErrNotListening if the app is disconnected. The channel sends no request twice to such an app.
	Dial func(context.Context) (net.Conn, error)
	// PortIsTaken, if set, is called before each connection to a local app. While it reports that another program has
	// the app's port, the port counts as closed.
	PortIsTaken func() bool
	// IsSupervised says that "dapr run" starts the app, so its user needs no advice to do that.
	IsSupervised bool
	// MayBeProxied says that a proxy may keep the port open while the app is stopped. Calls then wait in the sidecar until
	// a server responds on that port.
	MayBeProxied bool
	// MaxConcurrency is the number of calls that may run at the same time. 0 or less
	// means no limit.
	MaxConcurrency int
	// Token is the value of APP_API_TOKEN. Each call sends it in the header
	// dapr-api-token, so that the app can refuse other callers.
	Token string
	// MaxBodySize is the size limit of a message to or from a gRPC app, in bytes. 0
	// means 4 MiB.
	MaxBodySize int
	// Health enables health checks. Nil means none.
	Health *HealthOptions
	// Observe is called after each response of an HTTP app. It may be nil.
	Observe func(req *Request, resp *Response, took time.Duration)
	// ObserveRPC is called after each call of a callback of a gRPC app, except its health check. It may be nil.
	ObserveRPC func(method string, request, response any, err error, start time.Time)
	// Work counts the calls, except those of Reserve and InvokeAnyway. It may be nil.
	Work *workload.Tracker
	// Logger may be nil.
	Logger *slog.Logger

	// connect is the result of dialer, which the parts of a channel share.
	connect dialer
}

func (o *Options) setDefaults() error {
	if o.Protocol == "" {
		o.Protocol = HTTP
	}
	o.Host = strings.Trim(o.Host, "[]") // users write an IPv6 address as in a URL
	if o.Host == "" {
		o.Host = loopback
	}
	if o.Port < 1 || o.Port > 65535 {
		return fmt.Errorf("app port %d is not between 1 and 65535", o.Port)
	}
	if o.MaxBodySize <= 0 {
		o.MaxBodySize = defaults.MaxBodySize
	}
	if o.Logger == nil {
		o.Logger = telemetry.Discard()
	}
	if o.Health != nil {
		if err := o.Health.Validate(); err != nil {
			return err
		}
		h := *o.Health
		h.setDefaults()
		o.Health = &h
	}
	return nil
}

// transport is the part of a channel that differs between HTTP and gRPC. The
// methods may be called from many goroutines. invoke may change the header of the
// request. The caller closes the response.
type transport interface {
	invoke(ctx context.Context, req *Request) (*Response, error)
	probe(ctx context.Context) (status string, err error)
	close() error
}

// Channel calls the app. It is safe for concurrent use and stays valid when the
// app restarts.
type Channel struct {
	options  Options
	address  string
	app      transport
	http     *httpApp      // nil for a gRPC app
	grpc     *grpcApp      // nil for an HTTP app
	slots    chan struct{} // one value for each running call; nil without a limit
	health   *Health       // nil without health checks
	endWork  func()        // Options.Work.End, which would be allocated for each call
	gate     *Gate         // nil unless a Gate guards the channel
	restart  signal
	restarts atomic.Uint64 // the signs of a restart, without those that CheckPeriodically assumes
	changed  signal        // fires when State may have changed, except through gate
	port     portState
	protocol protocolState
	presence presence
	// awayBehindProxy is set while the port closes each connection at once.
	awayBehindProxy atomic.Bool
	// discovered is set once WaitListening has logged that the app listens.
	discovered atomic.Bool
	// unreachableLog keeps failures to connect from filling the log.
	unreachableLog rate.Sometimes
}

// New returns a channel. It connects on the first call.
func New(o Options) (*Channel, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	o.connect = o.dialer()
	c := &Channel{options: o, address: net.JoinHostPort(o.Host, strconv.Itoa(o.Port)), endWork: o.Work.End}
	c.unreachableLog.Interval = time.Minute
	c.protocol.probing = make(chan struct{}, 1)
	c.port.suspect = make(chan struct{}, 1)
	c.port.polling = make(chan struct{}, 1)
	c.presence.probing = make(chan struct{}, 1)
	if o.Protocol.IsHTTP() {
		if o.MayBeProxied && !o.Protocol.secure() {
			o.connect = c.dialPresent
		}
		c.http = newHTTPApp(o, c.address)
		c.app = c.http
	} else {
		a, err := newGRPCApp(o, c.address, c.confirmProtocol)
		if err != nil {
			return nil, err
		}
		c.app, c.grpc = a, a
	}
	if o.MaxConcurrency > 0 {
		c.slots = make(chan struct{}, o.MaxConcurrency)
	}
	if o.Health != nil {
		c.health = newHealth(*o.Health, c.probeHealth, o.Logger)
		c.health.notify = c.changed.fire
	}
	return c, nil
}

// probeHealth is one health check. A few failures do not make the app unhealthy, but a closed port shows a restart.
func (c *Channel) probeHealth(ctx context.Context) (string, error) {
	status, err := c.app.probe(ctx)
	// The check of a gRPC app also times out if the port rejects its connection.
	onlySlow := ctx.Err() != nil && (c.grpc == nil || c.grpc.firstConn().GetState() != connectivity.TransientFailure)
	switch {
	case isRefused(err):
		c.NoteRestart()
	case err != nil && !onlySlow && !c.protocol.confirmed.Load(): // an unhealthy app gets no call that would show a mismatch
		err = cmp.Or(c.findMismatch(context.WithoutCancel(ctx)), err)
	}
	return status, err
}

// Close closes the connections to the app.
func (c *Channel) Close() error { return c.app.close() }

// Protocol returns the protocol of the app.
func (c *Channel) Protocol() Protocol { return c.options.Protocol }

// Health returns the health checks, or nil when they are not enabled.
func (c *Channel) Health() *Health { return c.health }

// Invoke calls the app. If MaxConcurrency calls are running, it waits until one
// of them or ctx ends. It may change the header of the request. Close the
// response.
func (c *Channel) Invoke(ctx context.Context, req *Request) (*Response, error) {
	release, err := c.acquire(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := c.send(ctx, req)
	if err != nil {
		release()
		return nil, err
	}
	if resp.Body == nil {
		release()
	} else if c.slots != nil || c.options.Work != nil {
		resp.Body = &releasingBody{ReadCloser: resp.Body, release: release}
	}
	return resp, nil
}

// InvokeAnyway is Invoke for a call that must reach the app also while it is unhealthy or busy.
func (c *Channel) InvokeAnyway(ctx context.Context, req *Request) (*Response, error) {
	return c.send(ctx, req)
}

// Conn returns a connection to a gRPC app for a proxied call. The call counts
// towards MaxConcurrency. Call release at its end.
func (c *Channel) Conn(ctx context.Context) (conn *grpc.ClientConn, release func(), err error) {
	if c.grpc == nil {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "the app speaks %s: gRPC calls reach only an app with --app-protocol grpc or grpcs", c.options.Protocol)
	}
	releaseSlot, err := c.acquire(ctx)
	if err != nil {
		return nil, nil, err
	}
	conn, releaseConn, err := c.grpc.acquire()
	if err != nil {
		releaseSlot()
		return nil, nil, err
	}
	release = func() { releaseConn(); releaseSlot() }
	err = c.grpc.ready(ctx, conn)
	if err == nil && conn.GetState() == connectivity.TransientFailure {
		err = c.findMismatch(ctx)
	}
	if err != nil {
		release()
		return nil, nil, unavailableError{c.notSent(err)}
	}
	return conn, release, nil
}

// Authorize adds Options.Token to the metadata of a call on Conn.
func (c *Channel) Authorize(md metadata.MD) {
	if c.grpc != nil {
		c.grpc.authorize(md)
	}
}

// unavailableError is an error with the status Unavailable.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() error { return e.error }
func (e unavailableError) GRPCStatus() *status.Status {
	return status.New(codes.Unavailable, e.Error())
}

// acquire waits as admit does, and counts the call as the app's work, including the wait.
func (c *Channel) acquire(ctx context.Context) (release func(), err error) {
	c.options.Work.Begin()
	free, err := c.admit(ctx)
	switch {
	case err != nil:
		c.endWork()
		return nil, err
	case c.slots == nil:
		return c.endWork, nil
	}
	return func() {
		free()
		c.endWork()
	}, nil
}

// admit waits until the app may get another call.
func (c *Channel) admit(ctx context.Context) (release func(), err error) {
	if c.health != nil && !c.health.Healthy() {
		if c.health.waitChecked(ctx); !c.health.Healthy() {
			if mismatch := c.knownMismatch(); mismatch != nil {
				return nil, unavailableError{c.unreachable(mismatch)}
			}
			return nil, ErrUnhealthy
		}
	}
	if c.slots == nil {
		return func() {}, nil
	}
	if len(c.slots) == cap(c.slots) {
		endWait, err := admission.Hold(ctx, "the app", "raise --app-max-concurrency, or run more instances of the app")
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBusy, err)
		}
		defer endWait()
	}
	select {
	case c.slots <- struct{}{}:
		if err := afterWait(ctx); err != nil {
			<-c.slots
			return nil, err
		}
		return func() { <-c.slots }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrBusy, status.FromContextError(ctx.Err()).Err())
	}
}
