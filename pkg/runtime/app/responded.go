package app

import (
	"context"
	"errors"

	"google.golang.org/grpc/status"
)

// Answered reports whether the error of Callback, Renamed.Call or Response.Discard is the app's response, and not
// a failure of the connection. The status cannot show that, because an app can respond with any code.
func Answered(err error) bool { return errors.As(err, new(responseError)) }

// responseError marks an error for Answered, and keeps its text and its status.
type responseError struct{ error }

func (e responseError) Unwrap() error              { return e.error }
func (e responseError) GRPCStatus() *status.Status { return status.Convert(e.error) }

// ResponseStatus implements errclass.Response, so that a retry policy looks the code up in its gRPCStatusCodes.
func (e responseError) ResponseStatus() int { return int(status.Code(e.error)) }

// callbackError returns the error of a gRPC callback, marked for Answered or for NotSent where either applies.
func (a attempt) callbackError(ctx context.Context, call *trackedCall, err error) error {
	switch {
	case err == nil:
		return nil
	case call.responded.Load():
		return responseError{err}
	}
	if err = a.explain(ctx, call.markUnsent(err)); errors.Is(err, ErrUnreachable) {
		return unavailableError{err}
	}
	return err
}
