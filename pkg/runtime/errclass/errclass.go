// Package errclass classifies the failures of the calls that leave the sidecar. Retries, circuit breakers and status
// codes follow from the class. Code that knows the cause of an error marks it, and Of decides about all other errors.
package errclass

import (
	"context"
	"errors"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
)

// Class says why a call has failed. It is also a target for errors.Is, which finds the errors that are marked with it.
type Class string

const (
	// None is the class of a success.
	None Class = ""
	// Mistake means that the request can never succeed as it is, as with a wrong ETag or an invalid TTL. No policy
	// retries it. The target works, so a circuit breaker counts a success.
	Mistake Class = "the caller's mistake"
	// Rejected means that the target blames the request, as with the status 404. It differs from Mistake only in that a
	// declared policy retries it, because the sidecar cannot know whether the response will change.
	Rejected Class = "rejected"
	// Canceled means that the caller has left. A circuit breaker ignores the call.
	Canceled Class = "canceled"
	// Overload means that this sidecar has too much work. A circuit breaker ignores the call.
	Overload Class = "overload"
	// NotSent means that the target could not be reached, so the failure is independent of the request.
	NotSent Class = "not sent"
	// Timeout means that the target has not responded in time. gRPC clients get DeadlineExceeded.
	Timeout Class = "timed out"
	// Fault is any other failure of the target.
	Fault Class = "the target's failure"
)

// Error implements error.
func (c Class) Error() string { return string(c) }

// BlamesCaller reports whether the class is Mistake or Rejected.
func (c Class) BlamesCaller() bool { return c == Mistake || c == Rejected }

// Mark returns an error of the class that wraps err and has its text. It returns nil for nil.
func (c Class) Mark(err error) error {
	if err == nil {
		return nil
	}
	return &marked{err, c}
}

// Unmark reverses Mark. A gRPC status needs that to keep its message, to which package status otherwise adds the code.
func Unmark(err error) error {
	if m, ok := err.(*marked); ok { //nolint:errorlint // only the outermost mark can be removed
		return m.error
	}
	return err
}

type marked struct {
	error
	// mark is a Class or a Harmless.
	mark error
}

func (m *marked) Unwrap() error        { return m.error }
func (m *marked) Is(target error) bool { return target == m.mark }

// Of returns the class of an error, which may be nil. If the error has several marks, those that blame the target win.
func Of(err error) Class {
	switch {
	case err == nil:
		return None
	case errors.Is(err, admission.ErrBusy), errors.Is(err, admission.ErrOverloaded):
		return Overload
	case errors.Is(err, context.Canceled):
		return Canceled
	}
	for _, class := range []Class{NotSent, Timeout, Fault, Rejected, Mistake} {
		if errors.Is(err, class) {
			return class
		}
	}
	switch code := status.Code(err); {
	case code == codes.DeadlineExceeded, errors.Is(err, context.DeadlineExceeded):
		return Timeout
	case code == codes.Unauthenticated: // the credentials are the sidecar's, not the caller's
		return Fault
	default:
		return OfStatus(int(code))
	}
}

// OfStatus returns Rejected or Fault for the status of a failed response. HTTP statuses are from 100, and gRPC codes are
// below.
func OfStatus(code int) Class {
	switch codes.Code(code) {
	case codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.PermissionDenied, codes.FailedPrecondition,
		codes.Aborted, codes.OutOfRange, codes.Unauthenticated:
		return Rejected
	}
	overloaded := code == http.StatusRequestTimeout || code == http.StatusTooManyRequests
	if code/100 == 4 && !overloaded {
		return Rejected
	}
	return Fault
}
