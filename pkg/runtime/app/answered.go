package app

import (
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

// mark returns the error of the call, marked if the server has sent it.
func (c *trackedCall) mark(err error) error {
	if err != nil && c.responded.Load() {
		return responseError{err}
	}
	return err
}
