package invoke

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
)

// proxied is a gRPC call that is forwarded without knowing its messages.
type proxied struct {
	*attempts
	in       grpc.ServerStream
	method   string
	metadata metadata.MD
	request  messages
	started  bool // in was read
}

func newProxied(in grpc.ServerStream, method string, md metadata.MD) *proxied {
	return &proxied{
		attempts: new(attempts), in: in, method: method, metadata: md,
		request: messages{source: in, ended: make(chan struct{}), room: refusedWithin},
	}
}

// endOfRequest is how long a failed call waits for the end of its request, which a caller with a
// single message has sent already.
const endOfRequest = 500 * time.Millisecond

// resendable reports whether a request that no app has got can be sent again.
func (p *proxied) resendable() bool {
	whole, _ := p.request.state()
	return whole
}

// replayable reports whether a policy may retry the request. It must be a single message.
func (p *proxied) replayable() bool {
	if !p.started {
		return true
	}
	select {
	case <-p.request.ended:
		whole, count := p.request.state()
		return whole && count == 1
	case <-time.After(endOfRequest):
		return false
	}
}

// forward makes the call, retries it according to the target's policies, and forwards the
// response. The error is the status of the app. call returns an error only if the app has not
// received the request.
func (p *proxied) forward(t *outbound.Target, call func(context.Context, *proxied) (*proxyResponse, error)) error {
	defer p.request.close()
	resp, err := outbound.Call(p.in.Context(), t, 0, func(ctx context.Context) (*proxyResponse, error) {
		p.count++
		if p.repeated() {
			p.metadata.Set(repeatedHeader, "true")
		}
		resp, err := call(ctx, p)
		if err == nil {
			p.arrivals++
		}
		return resp, errclass.NotSent.Mark(err)
	})
	err = errclass.Unmark(err)
	p.request.finish()
	if err != nil || resp.Failure() != 0 {
		p.failed()
	}
	if err != nil {
		return err
	}
	defer resp.Close()
	return resp.pass(p.in)
}

// call sends the request on a connection and waits until the response begins.
func (p *proxied) call(ctx context.Context, conn *grpc.ClientConn, release func()) (*proxyResponse, error) {
	options := []grpc.CallOption{grpc.ForceCodecV2(peer.Codec())}
	for _, t := range p.metadata.Get("content-type") {
		if _, subtype, ok := strings.Cut(t, "+"); ok {
			options = append(options, grpc.CallContentSubtype(subtype))
		}
	}
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(ctx, p.metadata))
	ctx, sent := app.TrackSending(ctx)
	a := &proxyResponse{end: func() { cancel(); release() }}
	var err error
	if a.out, err = conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, p.method, options...); err != nil {
		a.end()
		return nil, err
	}
	p.started = true
	p.request.sendTo(a.out, cancel)
	if a.header, a.failure = a.out.Header(); len(a.header) == 0 && a.failure == nil {
		a.failure = a.out.RecvMsg(&peer.Raw{}) // a response without a header is only a status
		a.unsent = status.Code(a.failure) == codes.Unavailable && !sent()
		p.exhausted = len(a.out.Trailer().Get(exhaustedHeader)) > 0
	}
	return a, nil
}

// proxyResponse is the response to a proxied call.
type proxyResponse struct {
	out    grpc.ClientStream
	header metadata.MD
	// failure is the status of a call that has ended without a response. It is io.EOF for
	// success.
	failure error
	unsent  bool // the server has not got the call
	end     func()
}

// Failure returns the code of a call that failed before its response has begun, and 0 otherwise.
func (a *proxyResponse) Failure() int {
	if a.failure == nil || errors.Is(a.failure, io.EOF) {
		return 0
	}
	return int(status.Code(a.failure))
}

// Close frees the connection.
func (a *proxyResponse) Close() error {
	a.end()
	return nil
}

// pass copies the response to the caller, without the sender's retry signals.
func (a *proxyResponse) pass(in grpc.ServerStream) error {
	err := a.failure
	if a.out == nil { // an injected fault of this sidecar's app produced the response
		in.SetTrailer(metadata.Pairs(injectedHeader, "true"))
		return err
	}
	if len(a.header) > 0 {
		removeSignalKeys(a.header)
		err = in.SendHeader(a.header)
	}
	var m peer.Raw
	for err == nil {
		if err = a.out.RecvMsg(&m); err == nil {
			err = in.SendMsg(&m)
		}
	}
	trailer := a.out.Trailer()
	removeSignalKeys(trailer)
	if isRefusal(err) {
		trailer.Delete(detailsKey) // gRPC would send it for a status without details
	}
	in.SetTrailer(trailer)
	if errors.Is(err, io.EOF) {
		return nil
	}
	return withoutRefusal(err)
}
