package app

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

var (
	// ErrUnreachable is wrapped by the error of a call that has not reached the app, because the sidecar could not
	// connect to it. The app may be running: the sidecar may lack a file descriptor, or the port may speak another protocol.
	ErrUnreachable = errors.New("the sidecar cannot connect to the app")
	// ErrNotListening is the case of ErrUnreachable in which nothing listens on the app's port. errors.Is matches both.
	ErrNotListening error = notListeningError{}
)

type notListeningError struct{}

func (notListeningError) Error() string { return "the app is not listening" }

func (notListeningError) Is(target error) bool {
	return target == ErrUnreachable || target == errclass.AppAway
}

// NotSent reports whether a call has failed before the app could get any part of it. Such an attempt can be repeated
// without harm, and must not count against the retries of an event, a job or a reminder.
func NotSent(err error) bool {
	return errors.Is(err, ErrUnreachable) || errors.Is(err, ErrUnhealthy) || errors.Is(err, ErrBusy)
}

// connectError marks the error of a call that got no connection, for a transport whose errors do not show that.
type connectError struct{ error }

func (e connectError) Unwrap() error { return e.error }

// unreadError marks the error of a call whose connection was reset as if the server had not read the request.
type unreadError struct{ error }

func (e unreadError) Unwrap() error { return e.error }

// reusedError marks the error of a call that was sent over a connection on which the app had responded before. The
// protocol cannot be its cause.
type reusedError struct{ error }

func (e reusedError) Unwrap() error { return e.error }

// notSent returns ErrNotListening or ErrUnreachable, with advice for the user, for a call that has not reached the app.
func (c *Channel) notSent(cause error) error {
	if isRefused(cause) {
		c.NoteRestart()
		if c.PortIsTaken() {
			return takenPortError{c.address}
		}
		if c.options.IsSupervised {
			return fmt.Errorf(`%w on %s: if it is not just starting, the output of "dapr run" says why`, ErrNotListening, c.address)
		}
		return fmt.Errorf("%w on %s: start it, or give the port it listens on with --app-port", ErrNotListening, c.address)
	}
	if isUnknownHost(cause) { // Watch finds out whether the host stays away.
		goroutine.Wake(c.port.suspect)
	}
	err := c.unreachable(cause)
	if isAway(cause) {
		err = errclass.AppAway.Mark(err)
	}
	if !errors.Is(cause, context.Canceled) && !isMismatch(cause) { // findMismatch logs a mismatch
		c.unreachableLog.Do(func() { c.options.Logger.Log(context.Background(), errclass.LevelOfAttempt(err), err.Error()) })
	}
	return err
}

func (c *Channel) unreachable(cause error) error {
	return fmt.Errorf("%w on %s: %w", ErrUnreachable, c.address, cause)
}

// traceConnecting returns the context for a request of an http.Transport. After the request has failed, mark wraps its
// error in a connectError if the transport has asked for a connection and got none.
func traceConnecting(ctx context.Context) (_ context.Context, mark func(error) error) {
	var wanted, got atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { wanted.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { got.Store(true) },
	})
	return ctx, func(err error) error {
		if err != nil && wanted.Load() && !got.Load() {
			return connectError{err}
		}
		return err
	}
}

// markUnsent wraps the error of a gRPC call in a connectError if a connection was missing or has ended before the call.
func (c *trackedCall) markUnsent(err error) error {
	code := status.Code(err)
	waitedInVain := code == codes.DeadlineExceeded && c.conn.Load() == nil
	lostConnection := code == codes.Unavailable && !c.responded.Load() && !c.sent()
	if waitedInVain || lostConnection {
		return connectError{err}
	}
	return err
}
