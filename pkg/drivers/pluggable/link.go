package pluggable

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/network/sameuser"
	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

const (
	// instanceHeader has the name of the component. One program can serve several components of the
	// same type, with different settings.
	instanceHeader = "x-component-instance"
	// look is how often the sidecar looks for a program that does not run yet.
	look = 50 * time.Millisecond
	// lastEvents is how long a program may take to end its streams.
	lastEvents = time.Second
)

// errAbsent says that the program does not run.
var errAbsent = errors.New("start the program of the pluggable component")

var errClosed = errors.New("the component is closed")

// link is the connection to the program of a component. If the program was restarted, the next call connects
// again and initialises the component again. A link is safe for concurrent use.
type link struct {
	spec component.Spec
	log  *slog.Logger
	// setup initialises the component after each new connection.
	setup func(context.Context, *session) error

	mu      sync.Mutex
	current *session
	// Close first cancels closing, which ends the streams. Then it cancels life, which ends all calls.
	closing, life     context.Context //nolint:containedctx // they end with Close
	startClosing, end context.CancelFunc
	connections       sync.WaitGroup // mu is locked for each Add
	streams           sync.WaitGroup // mu is locked for each Add
}

// session is one connection to the program.
type session struct {
	*grpc.ClientConn
	// services are the names of the services that the program has.
	services []string
	err      error         // why the connection failed
	tried    chan struct{} // closed when all fields above are set
	// usable ends when the program shuts down and accepts no new calls. open ends when the connection is closed.
	usable, open context.Context //nolint:containedctx // see above
	leave, lose  context.CancelFunc
}

func newLink(spec component.Spec, log *slog.Logger) *link {
	l := &link{spec: spec, log: log}
	l.life, l.end = context.WithCancel(context.Background())
	l.closing, l.startClosing = context.WithCancel(l.life)
	return l
}

// connect connects to the program and initialises the component with setup. If the program does not run, connect
// waits for it, but returns before the deadline of ctx.
func (l *link) connect(ctx context.Context, setup func(context.Context, *session) error) (*session, error) {
	l.setup = setup
	patience := context.Background()
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		patience, cancel = context.WithDeadline(patience, deadline.Add(-time.Until(deadline)/5))
		defer cancel()
	}
	for waiting := false; ; waiting = true {
		s, err := l.session(ctx)
		if !errors.Is(err, errAbsent) {
			return s, err
		}
		if !waiting {
			l.log.Info("waiting for a pluggable component: " + err.Error())
		}
		select {
		case <-time.After(look):
		case <-patience.Done():
			return nil, err
		case <-ctx.Done():
			return nil, err
		}
	}
}

// session returns the open connection, or a new one.
func (l *link) session(ctx context.Context) (*session, error) {
	l.mu.Lock()
	s := l.current
	if s == nil || s.usable.Err() != nil {
		if l.closing.Err() != nil {
			l.mu.Unlock()
			return nil, errClosed
		}
		s = &session{tried: make(chan struct{})}
		s.open, s.lose = context.WithCancel(l.life)
		s.usable, s.leave = context.WithCancel(s.open)
		l.current = s
		l.connections.Go(func() { l.keep(s) })
	}
	l.mu.Unlock()
	select {
	case <-s.tried:
		return s, s.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// keep opens the connection, and returns when it has ended.
func (l *link) keep(s *session) {
	defer s.lose()
	conn, err := l.dial(s.open)
	if err == nil {
		defer conn.Close()
		if s.ClientConn, err = client(&watched{conn, s.lose}, l.spec); err == nil {
			defer s.ClientConn.Close()
			err = l.initialise(s)
		}
	}
	s.err = err
	if err != nil {
		s.lose() // the next call tries again
	}
	close(s.tried)
	if err == nil {
		s.WaitForStateChange(s.open, connectivity.Ready)
		s.leave()
		<-s.open.Done() // after the running calls
	}
}

func (l *link) dial(ctx context.Context) (net.Conn, error) {
	path := l.spec.Sockets.Find(l.spec.Type)
	if path == "" {
		_, name, _ := strings.Cut(l.spec.Type, ".")
		return nil, fmt.Errorf("no driver for type %s, and no socket %s.sock in the directory %s: %w", l.spec.Type, name, l.spec.Sockets.Folder, errAbsent)
	}
	ctx, cancel := context.WithTimeout(ctx, l.spec.InitTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	switch {
	case errors.Is(err, socket.ErrRefused), errors.Is(err, syscall.ENOENT):
		return nil, fmt.Errorf("no program listens on the socket %s: %w", path, errAbsent)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("%w: let the sidecar's user write to the socket", err)
	case err != nil:
		return nil, err
	case l.spec.Sockets.Chosen:
		return conn, nil
	}
	if err := sameuser.CheckServer(conn); err != nil {
		_ = conn.Close() // nothing was sent
		return nil, fmt.Errorf("socket %s is not used: %w. To allow it, set DAPR_COMPONENTS_SOCKETS_FOLDER to a directory that only trusted users can write to", path, err)
	}
	return conn, nil
}

func (l *link) initialise(s *session) (err error) {
	ctx, cancel := context.WithTimeout(s.open, l.spec.InitTimeout)
	defer cancel()
	if s.services, err = services(ctx, s); err != nil {
		return fmt.Errorf("the program of the pluggable component does not say which services it has: %w", explain(ctx, s, err))
	}
	return l.setup(ctx, s)
}

// watched is a connection that tells when it is closed. gRPC closes it when the program has ended.
type watched struct {
	net.Conn
	closed func()
}

func (w *watched) Close() error {
	w.closed()
	return w.Conn.Close()
}

// client returns a client that uses only this connection. Another connection could lead to a new program, in which
// the component is not initialised.
func client(conn net.Conn, spec component.Spec) (*grpc.ClientConn, error) {
	var used atomic.Bool
	return grpc.NewClient("passthrough:///localhost", // the name is in a header, and some servers check it
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			if used.Swap(true) {
				return nil, errors.New("the program has ended")
			}
			return conn, nil
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableServiceConfig(), grpc.WithIdleTimeout(0),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(spec.Sockets.MaxMessage), grpc.MaxCallSendMsgSize(math.MaxInt32)),
		grpc.WithUnaryInterceptor(func(ctx context.Context, method string, req, resp any, c *grpc.ClientConn, next grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return next(metadata.AppendToOutgoingContext(ctx, instanceHeader, spec.Name), method, req, resp, c, o...)
		}),
		grpc.WithStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, c *grpc.ClientConn, method string, next grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return next(metadata.AppendToOutgoingContext(ctx, instanceHeader, spec.Name), d, c, method, o...)
		}),
	)
}

// has reports whether the program has a service of the protocol, such as "StateStore".
func (s *session) has(service string) bool { return slices.Contains(s.services, protocol+service) }

// need returns an error if the program has none of the services.
func (s *session) need(services ...string) error {
	if slices.ContainsFunc(services, s.has) {
		return nil
	}
	return fmt.Errorf("the program of the component does not have the service %s%s. It has %s",
		protocol, strings.Join(services, " or "), strings.Join(s.services, ", "))
}

// call calls a method of the component.
func call[C, Q, R any](ctx context.Context, l *link, newClient func(grpc.ClientConnInterface) C,
	method func(C, context.Context, *Q, ...grpc.CallOption) (*R, error), request *Q, options ...grpc.CallOption,
) (*R, error) {
	s, err := l.session(ctx)
	if err != nil {
		return nil, err
	}
	return callIn(ctx, s, newClient, method, request, options...)
}

// callIn is call for a certain connection.
func callIn[C, Q, R any](ctx context.Context, s *session, newClient func(grpc.ClientConnInterface) C,
	method func(C, context.Context, *Q, ...grpc.CallOption) (*R, error), request *Q, options ...grpc.CallOption,
) (*R, error) {
	response, err := method(newClient(s), ctx, request, options...)
	return response, explain(ctx, s, err)
}

// maxResponse limits responses with several values, in bytes. Each value may be as large as another message.
func (l *link) maxResponse() int { return max(64<<20, l.spec.Sockets.MaxMessage) }

// featuresOf asks the component for its features. Old ones do not have the method.
func featuresOf[C any](ctx context.Context, s *session, newClient func(grpc.ClientConnInterface) C,
	method func(C, context.Context, *componentsv1.FeaturesRequest, ...grpc.CallOption) (*componentsv1.FeaturesResponse, error),
) ([]string, error) {
	response, err := callIn(ctx, s, newClient, method, new(componentsv1.FeaturesRequest))
	if code(err) == codes.Unimplemented {
		return nil, nil
	}
	return response.GetFeatures(), err
}

// Close ends all streams, calls and connections.
func (l *link) Close() error {
	l.mu.Lock()
	l.startClosing()
	l.mu.Unlock()
	defer time.AfterFunc(lastEvents, l.end).Stop()
	l.streams.Wait()
	l.end()
	l.connections.Wait()
	return nil
}
