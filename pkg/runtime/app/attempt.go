package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// rejectedWithin is how soon a call must fail for a protocol mismatch to be the cause. During a longer call, another
// server may have taken over the port.
const rejectedWithin = 5 * time.Second

// attempt is one call of the app. The transports only mark what they have seen on the call's connection, and the attempt
// alone decides whether a failure is NotSent.
type attempt struct {
	*Channel
	began time.Time
	// wasConfirmed is protocolState.confirmed at that time.
	wasConfirmed bool
}

func (c *Channel) newAttempt() attempt {
	return attempt{Channel: c, began: time.Now(), wasConfirmed: c.protocol.confirmed.Load()}
}

// send is invoke of the transport, with an explained error. After a call has found the app away behind a proxy, the
// further ones are not sent until it is back.
func (c *Channel) send(ctx context.Context, req *Request) (*Response, error) {
	if c.awayBehindProxy.Load() && errors.Is(c.probePort(ctx), errHangsUp) {
		return nil, c.notSent(errHangsUp)
	}
	a := c.newAttempt()
	resp, err := c.app.invoke(ctx, req)
	if err != nil {
		c.presence.assumed.Store(false)
		return nil, a.explain(ctx, err)
	}
	if !a.looksRejected(req, resp) {
		c.confirmProtocol()
		return resp, nil
	}
	err = a.explain(ctx, fmt.Errorf("the status is %d", resp.Status))
	if !isMismatch(err) {
		return resp, nil
	}
	_ = resp.Close() // the error replaces the response
	return nil, err
}

// looksRejected reports whether a response may come from a server of another protocol.
func (a attempt) looksRejected(req *Request, resp *Response) bool {
	p := a.options.Protocol
	mayBeGRPC := p.IsHTTP() && !a.wasConfirmed && !hasGRPCContent(req.Header)
	return mayRejectHTTP1(p, resp) || mayBeGRPC && mayDemandGRPC(p, resp)
}

// explain turns the error of a call that the app has not got into ErrNotListening or ErrUnreachable. To the error of
// another call it only adds a protocol mismatch.
func (a attempt) explain(ctx context.Context, err error) error {
	if isRefused(err) || DialFailed(err) {
		return a.notSent(err)
	}
	unsent := errors.As(err, new(connectError))
	unread := errors.As(err, new(unreadError))
	rejected := a.mayBeRejection(err)

	cause := a.diagnose(ctx, err, unsent)
	switch {
	case isAway(cause) && (unsent || unread), isMismatch(cause) && (unsent || rejected):
		return a.notSent(cause)
	case unsent:
		return a.notSent(err)
	case isMismatch(cause):
		return fmt.Errorf("%w; %w", err, cause)
	}
	return err
}

// mayBeRejection reports whether a protocol mismatch, if the port has one, shows that the failed call has not run.
func (a attempt) mayBeRejection(err error) bool {
	if errors.Is(err, ErrInterrupted) {
		return false
	}
	// A server that has spoken the protocol may have run the call before another one has replaced it.
	if a.wasConfirmed || a.protocol.confirmed.Load() || time.Since(a.began) > rejectedWithin {
		return false
	}
	// An HTTP/2 server passes a gRPC call to its routes. Only a 404, which becomes Unimplemented, shows that none took it.
	return a.grpc == nil || status.Code(err) == codes.Unimplemented
}

// diagnose probes the port after a call has failed. It returns what is wrong with the port, or nil.
func (a attempt) diagnose(ctx context.Context, err error, unsent bool) error {
	var cause error
	switch {
	case ctx.Err() != nil && unsent:
		return a.knownMismatch()
	case ctx.Err() != nil:
		return nil //nolint:nilerr // The result is a diagnosis, for which no time is left.
	case a.grpc != nil && unsent: // the status does not tell whether the app listens
		cause = a.probe(ctx, nil)
	case a.grpc != nil && a.wasConfirmed:
		return nil
	case a.grpc == nil && a.options.Dial == nil && wasCutOff(err): // the dialer of a remote app knows whether that listens
		cause = a.probe(ctx, staysOpen)
	}
	a.noteIfHangsUp(cause)
	if cause != nil || errors.As(err, new(reusedError)) {
		return cause
	}
	return a.findMismatch(ctx)
}

func isMismatch(err error) bool { return errors.As(err, new(*mismatchError)) }

func wasCutOff(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || socket.IsReset(err)
}
