package peer

import (
	"context"
	"errors"
	"io"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
)

// Upgrader is a Handler that also takes requests with an Upgrade.
type Upgrader interface {
	Handler
	// AdmitUpgrade is called before ServeInvoke, and must not block. An error refuses the request. The
	// tunnel is closed when the returned context ends. The server calls leave at the end of the call.
	AdmitUpgrade(ctx context.Context) (_ context.Context, leave func(), err error)
}

// upgradeService has one method, with the messages of CallLocalStream. The first one in each direction
// is the handshake. After the status 101 the payloads are the bytes of the tunnel, and an empty one ends
// its direction.
//
// It is not a part of CallLocalStream, because a sidecar without upgrades would wait there for the end of
// the request. Sidecars do not forward an app's call if its method name begins with "dapr.proto.".
const upgradeService = "dapr.proto.hyperdapr.v1.Upgrade"

// upgradeHeader has the value of Upgrade in both messages of the handshake. Package wire drops that header
// itself, like all that are valid for one connection.
const upgradeHeader = "Dapr-Upgrade"

var upgradeStream = grpc.StreamDesc{StreamName: "Open", Handler: serveUpgrade, ServerStreams: true, ClientStreams: true}

func registerUpgrade(s grpc.ServiceRegistrar, h Handler) {
	if u, ok := h.(Upgrader); ok {
		s.RegisterService(&grpc.ServiceDesc{ServiceName: upgradeService, HandlerType: (*Upgrader)(nil), Streams: []grpc.StreamDesc{upgradeStream}}, u)
	}
}

func serveUpgrade(srv any, stream grpc.ServerStream) error {
	in := &body{stream: stream}
	req, err := in.firstRequest()
	if err != nil {
		return err
	}
	req.ContentLength, req.Upgrade = int64(len(req.Data)), app.Upgrades(req.Header[upgradeHeader]...)
	delete(req.Header, upgradeHeader)
	open, leave, err := srv.(Upgrader).AdmitUpgrade(stream.Context())
	if err != nil {
		return wire.AsStatus(err)
	}
	defer leave()
	resp, err := srv.(Upgrader).ServeInvoke(stream.Context(), req)
	if err != nil {
		return wire.AsStatus(err)
	}
	defer resp.Close()
	if resp.Tunnel != nil {
		resp.Header[upgradeHeader] = resp.Header["Upgrade"]
	}
	wire.ValidUTF8(resp.Header)
	switch err := stream.SendMsg(&frame{encoded: pooled(wire.FirstResponse(resp))}); {
	case err != nil:
		return err
	case resp.Tunnel != nil:
		return wire.AsStatus(app.Relay(open, resp.Tunnel, &tunnel{stream: stream, received: in.seq}))
	case resp.Body != nil:
		return wire.AsStatus(sendBody(stream, firstSeq(resp.Data), resp.Body, resp.Trailer))
	}
	return nil
}

var (
	// errNoUpgrades says that the request has not reached the app, and can be sent without its Upgrade.
	errNoUpgrades   = errors.New("the other sidecar has no upgrades")
	errNoWebSockets = status.Error(codes.Unimplemented, "the sidecar of that app does not support WebSockets: update it")
)

// upgrade sends a request with an Upgrade. It releases conn, unless the error is errNoUpgrades.
func upgrade(ctx context.Context, conn *conn, req *app.Request) (*app.Response, error) {
	// A tunnel outlives the context of its handshake.
	open, cancel := context.WithCancel(context.WithoutCancel(withTrace(ctx, req.Header)))
	detach := context.AfterFunc(ctx, cancel)
	open, sent := app.TrackSending(open)
	stream, in, resp, err := handshake(open, conn, req)
	if err != nil {
		cancel()
		if capability.Upgrades.Missing(err) {
			if !req.Offers("websocket") {
				return nil, errNoUpgrades
			}
			err = errNoWebSockets
		}
		conn.release()
		if sent() {
			err = app.AfterSending(err)
		}
		return nil, err
	}
	in.stop = func() { cancel(); conn.release() }
	if resp.Status != http.StatusSwitchingProtocols {
		resp.Body, in.trailer = in, wire.TrailerOf(resp)
		return resp, nil
	}
	detach()
	app.SetUpgrade(resp.Header, get(resp.Header, upgradeHeader))
	delete(resp.Header, upgradeHeader)
	resp.Tunnel = &clientTunnel{tunnel{stream: stream, sent: firstSeq(req.Data), received: in.seq}, in}
	return resp, nil
}

func handshake(ctx context.Context, conn *conn, req *app.Request) (grpc.ClientStream, *body, *app.Response, error) {
	stream, err := conn.NewStream(ctx, &upgradeStream, "/"+upgradeService+"/"+upgradeStream.StreamName)
	if err != nil {
		return nil, nil, nil, connectError{err}
	}
	out := *req
	out.Header = req.Header.Clone()
	out.Header[upgradeHeader] = []string{req.Upgrade}
	wire.ValidUTF8(out.Header)
	// io.EOF means that the call has ended. Receiving returns the reason.
	if err := stream.SendMsg(&frame{encoded: pooled(wire.FirstRequest(&out))}); err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, nil, err
	}
	in := &body{stream: stream}
	resp, err := in.first()
	if err != nil {
		return nil, nil, nil, SentBy(stream, err)
	}
	return stream, in, resp, nil
}

// tunnel is an app.Tunnel on a stream. gRPC's flow control gives it back pressure.
type tunnel struct {
	stream interface {
		receiver
		SendMsg(any) error
	}
	sent     uint64
	received sequence
	frame    frame
}

// Read implements io.Reader. It must not be called after an error.
func (t *tunnel) Read(p []byte) (int, error) {
	if len(t.frame.Data) == 0 {
		if err := t.received.receive(t.stream, &t.frame, false); err != nil {
			return 0, err
		}
	}
	n := copy(p, t.frame.Data)
	if t.frame.Data = t.frame.Data[n:]; len(t.frame.Data) == 0 {
		t.frame.free()
	}
	if n == 0 && len(p) > 0 {
		return 0, io.EOF
	}
	return n, nil
}

// Write implements io.Writer.
func (t *tunnel) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	b := mem.DefaultBufferPool().Get(len(p))
	copy(*b, p)
	if err := t.stream.SendMsg(chunkFrame(t.sent, b)); err != nil {
		return 0, err
	}
	t.sent++
	return len(p), nil
}

// CloseWrite implements app.Tunnel.
func (t *tunnel) CloseWrite() error {
	return t.stream.SendMsg(&frame{encoded: mem.BufferSlice{mem.SliceBuffer(wire.BeforeChunk(t.sent, 0))}})
}

// Close does nothing: on the server, the stream ends with its handler.
func (t *tunnel) Close() error { return nil }

// clientTunnel is the caller's end of a tunnel.
type clientTunnel struct {
	tunnel
	call io.Closer
}

// Close cancels the stream.
func (t *clientTunnel) Close() error { return t.call.Close() }

// Linger implements app.Lingerer. The server ends the stream when it has passed on everything.
func (t *clientTunnel) Linger() {
	_ = t.stream.RecvMsg(&t.frame)
	t.frame.free()
}
