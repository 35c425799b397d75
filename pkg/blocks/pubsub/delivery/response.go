package delivery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

var (
	// errDropped means that the app does not want the event, now or later.
	errDropped = events.Drop(events.AppDropped, "the app drops the event")
	// errRouteNotFound means that an HTTP app has responded with 404 on a route that it is known to have, which has the
	// same effect as the status DROP.
	errRouteNotFound = events.Drop(events.RouteNotFound, "the app drops the event")
	// errNotAllowed stands for 405, with which a server that serves GET on every path refuses an unknown POST.
	errNotAllowed = errors.New("405")
	// errRetry means that the app wants the event again.
	errRetry = errclass.ErrRetry
	// errNoHandler means that this version of the app has no handler for the event. Another version may have one, so the
	// event waits, and uses up no retry.
	errNoHandler = errors.New("the app has no handler for the event")
	// errAppUnavailable means that the app did not get the event, because it is unreachable, not healthy
	// or busy.
	errAppUnavailable = errors.New("the app cannot be reached")
	// errOutdated means that the app may have restarted with another route for the event.
	errOutdated = errors.New("the event's route may be outdated")
)

func droppedByApp(err error) bool {
	return errors.Is(err, errDropped) || errors.Is(err, errRouteNotFound)
}

// AppUnavailable reports whether an attempt has failed through no fault of the event: the app, actor or workflow did
// not get the event, or an app under "dapr run --join" has not responded. Such an attempt uses up no retry.
func AppUnavailable(err error) bool {
	return errors.Is(err, errAppUnavailable) || errors.Is(err, errOutdated) || errors.Is(err, events.ErrUnavailable) ||
		errors.Is(err, resiliency.ErrRefused) || errors.Is(err, join.ErrNoAnswer)
}

// statusToError converts the status in the app's response to an error: nil for SUCCESS or no status, errRetry for
// RETRY, and errDropped for DROP. An unknown status is an ordinary failure.
func statusToError(status string) error {
	switch status {
	case "", runtimev1.TopicEventResponse_SUCCESS.String():
		return nil
	case runtimev1.TopicEventResponse_RETRY.String():
		return errRetry
	case runtimev1.TopicEventResponse_DROP.String():
		return errDropped
	}
	return fmt.Errorf("the app responded with the status %.50q: use SUCCESS, RETRY or DROP", status)
}

// classifyCallError marks the error of a call that has not reached the app with errAppUnavailable, so that the attempt
// uses up no retry. To the error for an oversized gRPC message, it adds the advice to raise --max-body-size.
func classifyCallError(ctx context.Context, err error) error {
	if status.Code(err) == codes.ResourceExhausted {
		return fmt.Errorf("%w: raise the limit with --max-body-size", err)
	}
	if app.NotSent(err) {
		err = fmt.Errorf("%w: %w", errAppUnavailable, err)
	}
	return join.Explain(ctx, err)
}

const (
	// maxKeptResponse is how much of an HTTP app's error response is read and kept in a dead letter, in bytes.
	maxKeptResponse = 500
	// responseWait is how long the sidecar waits for the body of an error response, which may never end.
	responseWait = time.Second
)

// responseError is a failure with the start of an HTTP app's response body, for reason.go. The error's text omits
// the body, which therefore stays out of spans and of most logs. A gRPC error needs no such wrapper, because its status has the
// app's message.
type responseError struct {
	error
	body []byte
}

// Unwrap returns the delivery error without the app's response body.
func (e *responseError) Unwrap() error { return e.error }

// withResponse attaches the start of the app's response body to err. It returns nil if err is nil.
func withResponse(err error, body []byte) error {
	if err == nil {
		return nil
	}
	return &responseError{err, bytes.Clone(body[:min(len(body), maxKeptResponse)])}
}

// responseOf returns the start of the app's response body that is attached to err, or nil if there is none.
func responseOf(err error) []byte {
	if e, ok := errors.AsType[*responseError](err); ok {
		return e.body
	}
	return nil
}

// readErrorBody reads the start of an error response.
func readErrorBody(resp *app.Response) []byte {
	if resp.Body == nil {
		return resp.Data
	}
	// Closing the response interrupts the read of a body that never ends.
	timeout := time.AfterFunc(responseWait, func() { _ = resp.Close() })
	defer timeout.Stop()
	// A read error is ignored, because the HTTP status has already made the attempt fail.
	body, _ := io.ReadAll(io.LimitReader(resp.Reader(), maxKeptResponse))
	return body
}
