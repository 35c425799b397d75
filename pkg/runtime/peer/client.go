package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/direct"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/replicas"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
)

// ClientOptions configures a Client. The zero value uses no TLS.
type ClientOptions struct {
	// Credentials returns the TLS credentials for the connection to a sidecar. Nil
	// means no TLS.
	Credentials func(Target) credentials.TransportCredentials
	// MaxBodySize is the size limit of a body that is sent in one message, in
	// bytes. 0 means 4 MiB.
	MaxBodySize int
	// DisableDirect sends all calls over gRPC, also to sidecars that accept direct connections.
	DisableDirect bool
	// LookupHost returns the IP addresses of a host name. Nil means the resolver of the system.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Dial opens the connections of gRPC. Nil means TCP. Direct connections do not use it, so set DisableDirect too.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

const (
	streamWindow = 1 << 20
	connWindow   = 8 << 20
	socketBuffer = 64 << 10
)

// Client calls other sidecars. It is safe for concurrent use.
type Client struct {
	pool    pool
	maxBody int
	direct  bool
}

// NewClient returns a client. It connects on the first call of a sidecar and
// closes connections that are idle for 5 minutes.
func NewClient(o ClientOptions) *Client {
	if o.MaxBodySize <= 0 {
		o.MaxBodySize = defaults.MaxBodySize
	}
	if o.LookupHost == nil {
		o.LookupHost = net.DefaultResolver.LookupHost
	}
	return &Client{maxBody: o.MaxBodySize, direct: !o.DisableDirect, pool: pool{dial: func(t Target) (*conn, error) {
		creds := insecure.NewCredentials()
		if o.Credentials != nil {
			creds = o.Credentials(t)
		}
		set := replicas.New(t.Address, o.LookupHost)
		options := append(app.WithSendTracking(deadpeer.Credentials(creds)),
			grpc.WithDefaultCallOptions(
				grpc.ForceCodecV2(Codec()),
				grpc.MaxCallRecvMsgSize(o.MaxBodySize+wire.HeaderRoom), grpc.MaxCallSendMsgSize(o.MaxBodySize+wire.HeaderRoom)),
			grpc.WithInitialWindowSize(streamWindow), grpc.WithInitialConnWindowSize(connWindow),
			grpc.WithReadBufferSize(socketBuffer), grpc.WithWriteBufferSize(socketBuffer),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 5 * time.Second}, MinConnectTimeout: 5 * time.Second}),
			// The addresses of one name are the replicas of an app.
			grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`),
			grpc.WithDisableServiceConfig(),
			grpc.WithIdleTimeout(0), // see pool.watch
			grpc.WithNoProxy(),
		)
		if t.Secret != "" {
			options = append(options, grpc.WithPerRPCCredentials(secret(t.Secret)))
		}
		shared, err := grpc.NewClient(t.Address, append(options, set.DialOptions(o.Dial)...)...)
		return &conn{ClientConn: shared, replicas: set, direct: direct.NewClient(set, t.Address, t.Secret, creds, o.MaxBodySize+wire.HeaderRoom)}, err
	}}}
}

// Close ends all connections and the calls on them.
func (c *Client) Close() error {
	c.pool.close()
	return nil
}

// Forget makes the next call of a sidecar look up its name again and open a new
// connection.
func (c *Client) Forget(t Target) { c.pool.drop(t) }

// Avoid excludes the replica that has refused a call for some seconds, and reports whether the name of the target
// has another one. refusal is an error of Invoke, or from SentBy.
func (c *Client) Avoid(ctx context.Context, t Target, refusal error) (other bool) {
	address, known := replicas.Sender(refusal)
	if !known {
		return false
	}
	conn, err := c.pool.get(t)
	if err != nil {
		return false
	}
	defer conn.release()
	return conn.replicas.Avoid(ctx, address)
}

// SentBy annotates the error that ended a stream with the address of the replica that sent it.
func SentBy(stream grpc.ClientStream, err error) error {
	if p, ok := grpcpeer.FromContext(stream.Context()); ok && status.Code(err) == codes.Unavailable {
		return replicas.From(p.Addr.String(), err)
	}
	return err
}

// Conn returns a connection to a sidecar for proxied gRPC calls. Call release at
// the end of each call.
func (c *Client) Conn(t Target) (conn *grpc.ClientConn, release func(), err error) {
	shared, err := c.pool.get(t)
	if err != nil {
		return nil, nil, err
	}
	shared.replicas.Use()
	return shared.ClientConn, shared.release, nil
}

var (
	// oneMessage is for a request that fits in one message. gRPC then sends the end
	// of the request together with the message.
	oneMessage = &grpc.StreamDesc{StreamName: "CallLocalStream", ServerStreams: true}
	manyChunks = &grpc.StreamDesc{StreamName: "CallLocalStream", ServerStreams: true, ClientStreams: true}
)

// Invoke calls the app of another sidecar. A request with a Body is sent at most
// once, and another goroutine reads the Body until the response is closed. Errors
// are gRPC statuses, from the other sidecar or from the connection. Unavailable wraps
// app.ErrInterrupted if the app may have got the request.
func (c *Client) Invoke(ctx context.Context, t Target, req *app.Request) (*app.Response, error) {
	if err := wire.CheckVerb(req.Verb); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	wire.ValidUTF8(req.Header)
	if req.Replayable() && (len(req.Data) > 0 || !bodiless(req.Verb)) {
		setContentLength(req.Header, len(req.Data)) // tells the other sidecar that no payload follows
	}
	conn, err := c.pool.get(t)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	conn.replicas.Use()
	if req.Upgrade != "" {
		if resp, err := upgrade(ctx, conn, req); !errors.Is(err, errNoUpgrades) {
			return resp, err
		}
	}
	if req.Replayable() {
		if resp, sent, err := conn.direct.Call(ctx, req); sent {
			conn.release()
			return resp, app.AfterSending(err)
		}
	}
	ctx, sent := app.TrackSending(ctx)
	resp, err := c.stream(ctx, conn, req)
	if capability.StreamedInvocation.Missing(err) && req.Replayable() {
		resp, err = c.unary(ctx, conn, req)
	}
	if err != nil || resp.Body == nil {
		conn.release()
	}
	if sent() {
		err = app.AfterSending(err)
	}
	return resp, err
}

// NotConnected reports whether Invoke has failed before it began to send, so that it has not read
// the Body of the request.
func NotConnected(err error) bool { return err != nil && errors.As(err, new(connectError)) }

type connectError struct{ error }

func (e connectError) Unwrap() error { return e.error }

func (c *Client) stream(ctx context.Context, conn *conn, req *app.Request) (*app.Response, error) {
	ctx, cancel := context.WithCancel(withTrace(ctx, req.Header))
	desc := oneMessage
	if req.Body != nil {
		desc = manyChunks
	}
	stream, err := conn.NewStream(ctx, desc, internalsv1.ServiceInvocation_CallLocalStream_FullMethodName)
	if err != nil {
		cancel()
		return nil, connectError{err}
	}
	// io.EOF means that the call has ended. Receiving returns the reason.
	if err := stream.SendMsg(&frame{encoded: pooled(wire.FirstRequest(req))}); err != nil && !errors.Is(err, io.EOF) {
		cancel()
		return nil, err
	}
	if req.Body != nil {
		go func() {
			if err := sendBody(stream, firstSeq(req.Data), req.Body, req.Trailer); err != nil && !errors.Is(err, io.EOF) {
				cancel() // otherwise the other sidecar would take the incomplete body for a complete one
				return
			}
			_ = stream.CloseSend() // never fails
		}()
	}
	b := &body{stream: stream}
	resp, err := b.first()
	if err != nil {
		cancel()
		return nil, SentBy(stream, err)
	}
	if md, _ := stream.Header(); c.direct && capability.DirectCalls.Offered(md) { // Header does not wait after the first message
		conn.direct.Enable()
	}
	if isComplete(req.Verb, resp) {
		err := b.next() // reads the end of the stream
		cancel()
		if !errors.Is(err, io.EOF) {
			return nil, err
		}
		return resp, nil
	}
	b.stop = func() { cancel(); conn.release() }
	resp.Body, b.trailer = b, wire.TrailerOf(resp)
	return resp, nil
}

// firstSeq is the sequence number of the first payload after the first message,
// which carries data as payload 0 when there is any.
func firstSeq(data []byte) uint64 {
	if len(data) > 0 {
		return 1
	}
	return 0
}

// first receives the first message of a response.
func (b *body) first() (*app.Response, error) {
	defer b.frame.free()
	if err := b.seq.receive(b.stream, &b.frame, true); err != nil {
		if errors.Is(err, io.EOF) {
			err = status.Error(codes.Internal, "the other sidecar ended the call without a response")
		}
		return nil, err
	}
	resp, err := wire.ParseResponse(b.frame.Head)
	if err != nil {
		return nil, err
	}
	if b.frame.HasPayload {
		resp.Data = b.frame.clone()
	}
	return resp, nil
}

// isComplete reports whether the first message holds the whole response.
func isComplete(verb string, resp *app.Response) bool {
	if verb == http.MethodHead || resp.Status == http.StatusNoContent || resp.Status == http.StatusNotModified {
		return true
	}
	n, known := contentLength(resp.Header)
	return known && n == int64(len(resp.Data))
}

// contentLength returns the value of Content-Length, if there is a valid one.
func contentLength(h http.Header) (n int64, known bool) {
	n, err := strconv.ParseInt(get(h, lengthHeader), 10, 64)
	return n, err == nil && n >= 0
}

func setContentLength(h http.Header, n int) { h[lengthHeader] = []string{strconv.Itoa(n)} }

const lengthHeader = "Content-Length"

// get is h.Get for a name in canonical form, without converting it.
func get(h http.Header, canonical string) string {
	if v := h[canonical]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// bodiless reports whether requests with this method usually have no body.
func bodiless(verb string) bool {
	switch verb {
	case http.MethodGet, http.MethodHead, http.MethodDelete, http.MethodOptions, http.MethodTrace, http.MethodConnect:
		return true
	}
	return false
}

// unary calls a sidecar that is too old for CallLocalStream.
func (c *Client) unary(ctx context.Context, conn *conn, req *app.Request) (*app.Response, error) {
	var in unary
	err := conn.Invoke(withTrace(ctx, req.Header), internalsv1.ServiceInvocation_CallLocal_FullMethodName, &unary{encoded: pooled(wire.Request(0, req, false))}, &in)
	if err != nil {
		return nil, err
	}
	return wire.ParseResponse(in.received)
}

// withTrace copies the trace context of the header to the metadata of the gRPC
// call, where the other sidecar expects it.
func withTrace(ctx context.Context, h http.Header) context.Context {
	parent := get(h, "Traceparent")
	if parent == "" {
		return ctx
	}
	pairs := []string{"traceparent", parent}
	if state := get(h, "Tracestate"); state != "" {
		pairs = append(pairs, "tracestate", state)
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}
