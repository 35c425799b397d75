package join

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// This file has what events, input bindings and jobs share when a session of "dapr run --join" gets them.
//
// A developer stops, restarts and leaves the local app at any time. So only its responses count as failures. Without a
// response, the block sends the same again: to the session while it lasts, and then to the pod's app. What the local app
// has no route for goes to the pod's app at once.

// ErrNoAnswer is in the error of a call that a session's app has not responded.
var ErrNoAnswer = errors.New("the local app of a session has not responded")

// retryPause is the time between two attempts to reach a session's app.
const retryPause = 500 * time.Millisecond

type sessionKey struct{}

// WithSession returns the context for a call that goes to a session. Nil means the session that is the app of a holder.
func WithSession(ctx context.Context, session *Session) context.Context {
	return context.WithValue(ctx, sessionKey{}, session)
}

// SessionOf returns what WithSession has added, or nil.
func SessionOf(ctx context.Context) *Session {
	session, _ := ctx.Value(sessionKey{}).(*Session)
	return session
}

// AppOf returns the channel for a call: that of the session in ctx, or else pod.
func AppOf(ctx context.Context, pod *app.Channel) *app.Channel {
	if session := SessionOf(ctx); session != nil {
		return session.App
	}
	return pod
}

// Explain wraps ErrNoAnswer around the error of a call of the app, or of reading its response, if ctx sends the call
// to a session and the error is not the app's response. It wraps ErrNoRoute around the gRPC code Unimplemented.
func Explain(ctx context.Context, err error) error {
	if SessionOf(ctx) != nil && status.Code(err) == codes.Unimplemented {
		return fmt.Errorf("%w: %w", ErrNoRoute, err)
	}
	_, toSession := ctx.Value(sessionKey{}).(*Session)
	if err == nil || !toSession || ctx.Err() != nil || app.Answered(err) {
		return err
	}
	if s, ok := status.FromError(err); ok && s.Code() != codes.Unavailable && s.Code() != codes.Canceled {
		return err // such as a message that is too large
	}
	return fmt.Errorf("%w: %w", ErrNoAnswer, err)
}

// Wait waits before the next attempt after ErrNoAnswer. It returns early when the session or ctx ends.
func Wait(ctx context.Context, session *Session) {
	select {
	case <-time.After(retryPause):
	case <-session.Done():
	case <-ctx.Done():
	}
}
