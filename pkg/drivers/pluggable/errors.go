package pluggable

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// errEnded says that the program has ended while it processed the call. So nobody knows the result.
var errEnded = errors.New("the program of the pluggable component has ended during the call")

// failure is an error that the component returns. Its text is only the component's message.
type failure struct {
	status *status.Status
	rich   error // a *kiterrors.Error, or nil; see newFailure
}

// Error implements error.
func (f *failure) Error() string {
	if text := f.status.Message(); text != "" {
		return text
	}
	return "the component responds with " + f.status.Code().String()
}

// Unwrap returns the rich error, or nil.
func (f *failure) Unwrap() error { return f.rich }

// GRPCStatus gives policies the gRPC code. See the package status.
func (f *failure) GRPCStatus() *status.Status {
	if f == nil {
		return nil
	}
	return f.status
}

// Is tells errors.Is that the time for the call was over. The component can notice that before this process does.
func (f *failure) Is(target error) bool {
	return target == context.DeadlineExceeded && f.status.Code() == codes.DeadlineExceeded
}

// explain returns the error of a call in the user's words.
func explain(ctx context.Context, s *session, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case s.open.Err() != nil:
		return errEnded
	}
	return newFailure(status.Convert(err))
}

// code returns the gRPC code of the component's error, or codes.OK if err is no error of the component.
func code(err error) codes.Code {
	var f *failure
	errors.As(err, &f)
	return f.GRPCStatus().Code()
}
