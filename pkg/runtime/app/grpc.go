package app

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// grpcApp calls an app that implements the service AppCallback.
type grpcApp struct {
	address string
	dial    dialer
	token   string
	maxBody int
	options []grpc.DialOption

	mu    sync.Mutex
	conns []*appConn
}

// appConn is a connection that several calls share.
type appConn struct {
	*grpc.ClientConn
	calls int // running now; grpcApp.mu protects it
}

// callsPerConn is the number of calls at a time on one connection. Many gRPC servers
// accept no more than 100 and let further calls wait.
const callsPerConn = 100

// surplusIdle is how long a connection stays open that only a high load has needed.
const surplusIdle = 5 * time.Minute

// handshakeTimeout is how long a busy app may take to accept a connection. It then gets several, because
// the sidecar also checks whether the app listens.
const handshakeTimeout = 2 * dialTimeout

// window is the flow-control window of a stream, in bytes. gRPC's default of 64 KiB
// slows down large bodies.
const window = 1 << 20

// newGRPCApp returns the transport of a gRPC app. It calls responded for each status that the app sends.
func newGRPCApp(o Options, address string, responded func()) (*grpcApp, error) {
	creds := insecure.NewCredentials()
	if o.Protocol.secure() {
		creds = credentials.NewTLS(insecureTLS())
	}
	a := &grpcApp{address: address, dial: o.dialer(), token: o.Token, maxBody: o.MaxBodySize, options: append(WithSendTracking(creds),
		grpc.WithStatsHandler(statusWatcher{responded: responded}),
		grpc.WithContextDialer(func(ctx context.Context, a string) (net.Conn, error) { return o.dialer()(ctx, "tcp", a) }),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(o.MaxBodySize), grpc.MaxCallSendMsgSize(o.MaxBodySize)),
		grpc.WithInitialWindowSize(window), grpc.WithInitialConnWindowSize(window),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.5, MaxDelay: time.Second}, MinConnectTimeout: handshakeTimeout}),
	)}
	if o.ObserveRPC != nil {
		a.options = append(a.options, grpc.WithChainUnaryInterceptor(
			func(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, call grpc.UnaryInvoker, options ...grpc.CallOption) error {
				start := time.Now()
				err := call(ctx, method, req, resp, conn, options...)
				if method != runtimev1.AppCallbackHealthCheck_HealthCheck_FullMethodName {
					o.ObserveRPC(method, req, resp, err, start)
				}
				return err
			}))
	}
	if err := a.addFirstConn(); err != nil {
		return nil, err
	}
	return a, nil
}

// addFirstConn makes the connection that firstConn returns. It connects on the first call.
func (a *grpcApp) addFirstConn() error {
	_, release, err := a.acquire()
	if err == nil {
		release()
	}
	return err
}

// acquire returns a connection for one call. Call release at its end.
func (a *grpcApp) acquire() (conn *grpc.ClientConn, release func(), err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.conns, func(c *appConn) bool { return c.calls < callsPerConn })
	if i < 0 {
		idle := surplusIdle
		if len(a.conns) == 0 {
			idle = 0 // the first connection stays open, because its end shows a restart
		}
		conn, err := grpc.NewClient("passthrough:///"+a.address, append(slices.Clip(a.options), grpc.WithIdleTimeout(idle))...)
		if err != nil {
			return nil, nil, fmt.Errorf("connect to the app on %s: %w", a.address, err)
		}
		i = len(a.conns)
		a.conns = append(a.conns, &appConn{ClientConn: conn})
	}
	c := a.conns[i]
	c.calls++
	return c.ClientConn, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		c.calls--
	}, nil
}

// firstConn returns the connection that calls use unless it is full.
func (a *grpcApp) firstConn() *grpc.ClientConn {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.conns[0].ClientConn
}

func (a *grpcApp) close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	var errs []error
	for _, c := range a.conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

func (a *grpcApp) invoke(ctx context.Context, req *Request) (*Response, error) {
	msg, err := a.message(req)
	if err != nil {
		return nil, err
	}
	conn, release, err := a.acquire()
	if err != nil {
		return nil, err
	}
	defer release()
	if err := a.ready(ctx, conn); err != nil {
		return nil, err
	}
	md := ToMetadata(req.Header)
	a.authorize(md)
	ctx, call := track(metadata.NewOutgoingContext(ctx, md))
	var header, trailer metadata.MD
	out, err := runtimev1.NewAppCallbackClient(conn).OnInvoke(ctx, msg, grpc.Header(&header), grpc.Trailer(&trailer))
	resp := &Response{Header: FromMetadata(header), Trailer: FromMetadata(trailer)}
	if err != nil {
		// An error of the app comes with metadata, at least the content type. An error
		// of the connection does not.
		s, ok := status.FromError(err)
		if !ok || len(header)+len(trailer) == 0 {
			if call.sent() {
				return nil, AfterSending(err)
			}
			return nil, call.markUnsent(err)
		}
		resp.Status, resp.Message, resp.Details = int(s.Code()), s.Message(), s.Proto().GetDetails()
		return resp, nil
	}
	resp.Data, resp.DataType = out.GetData().GetValue(), out.GetData().GetTypeUrl()
	if out.GetContentType() != "" {
		resp.Header.Set("Content-Type", out.GetContentType())
	}
	return resp, nil
}

// message reads the whole body, because OnInvoke is not a stream.
func (a *grpcApp) message(req *Request) (*commonv1.InvokeRequest, error) {
	data := req.Data
	if req.Body != nil {
		var err error
		if data, err = readAll(req.Reader(), a.maxBody, "request"); err != nil {
			return nil, err
		}
	}
	return &commonv1.InvokeRequest{
		Method:        req.Path,
		Data:          &anypb.Any{TypeUrl: req.DataType, Value: data},
		ContentType:   req.Header.Get("Content-Type"),
		HttpExtension: Extension(req.Verb, req.Query),
	}, nil
}

// Extension returns the HTTP method and query of a call, or nil if both are empty.
func Extension(verb, query string) *commonv1.HTTPExtension {
	if verb == "" && query == "" {
		return nil
	}
	return &commonv1.HTTPExtension{
		Verb:        commonv1.HTTPExtension_Verb(commonv1.HTTPExtension_Verb_value[strings.ToUpper(verb)]),
		Querystring: query,
	}
}

// Verb returns the HTTP method of a call, or "" if there is none.
func Verb(ext *commonv1.HTTPExtension) string {
	if ext.GetVerb() == commonv1.HTTPExtension_NONE {
		return ""
	}
	return ext.GetVerb().String()
}

func (a *grpcApp) authorize(md metadata.MD) {
	if a.token != "" {
		md.Set(tokenHeader, a.token)
	}
}

// ready connects to an app that has just restarted, without waiting for the
// backoff of the connection. After one second without success it returns nil,
// and the call returns the reason.
func (a *grpcApp) ready(ctx context.Context, conn *grpc.ClientConn) error {
	state := conn.GetState()
	if state == connectivity.Ready {
		return nil
	}
	if err := a.dial.probe(ctx, a.address, nil); err != nil {
		return connectError{err}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if state == connectivity.TransientFailure {
		// Only in this state. While the first connection starts, grpc would read and change
		// a map at the same time, which ends the process.
		conn.ResetConnectBackoff()
	}
	conn.Connect()
	for state != connectivity.Ready && conn.WaitForStateChange(ctx, state) {
		state = conn.GetState()
	}
	return nil
}

func (a *grpcApp) probe(ctx context.Context) (string, error) {
	conn, release, err := a.acquire()
	if err != nil {
		return codes.Unavailable.String(), err
	}
	defer release()
	if err := a.ready(ctx, conn); err != nil {
		return codes.Unavailable.String(), err
	}
	md := metadata.MD{}
	a.authorize(md)
	ctx = metadata.NewOutgoingContext(ctx, md)
	_, err = runtimev1.NewAppCallbackHealthCheckClient(conn).HealthCheck(ctx, &emptypb.Empty{})
	return status.Code(err).String(), err
}
