package app

import (
	"errors"

	"google.golang.org/grpc/status"
)

// Answered reports whether the error of Callback, Renamed.Call or Response.Discard is the app's answer, and not a
// failure of the connection. The status does not tell, because an app can answer with any code.
func Answered(err error) bool { return errors.As(err, new(answerError)) }

// answerError marks an error for Answered, and keeps its text and its status.
type answerError struct{ error }

func (e answerError) Unwrap() error              { return e.error }
func (e answerError) GRPCStatus() *status.Status { return status.Convert(e.error) }

// mark returns the error of the call, marked if the server has sent it.
func (c *trackedCall) mark(err error) error {
	if err != nil && c.answered.Load() {
		return answerError{err}
	}
	return err
}
