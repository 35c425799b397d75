package admission

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// Code is the API's error code for a request that is refused because of overload.
const Code = "ERR_OVERLOADED"

// RetryAfter is how long a refused caller should pause.
const RetryAfter = time.Second

// ErrBusy matches each BusyError in errors.Is.
var ErrBusy = errors.New("the sidecar is overloaded")

// BusyError means that a call was refused because too much work waits. The call has had no effect.
type BusyError struct {
	// Reason says what is full, and what the user can change.
	Reason string

	forMemory bool
}

// Error implements error.
func (e *BusyError) Error() string { return fmt.Sprintf("%v: %s", ErrBusy, e.Reason) }

// Is reports whether target is ErrBusy.
func (e *BusyError) Is(target error) bool { return target == ErrBusy }

// GRPCStatus returns a status that IsBusy recognizes in another sidecar.
func (e *BusyError) GRPCStatus() *status.Status { return Relay(e).GRPCStatus() }

// Relay returns the error for the client of a request that this sidecar or another has refused.
func Relay(err error) *apierror.Error {
	e := apierror.New(Code, http.StatusTooManyRequests, codes.ResourceExhausted, "%w", err)
	e.Details = append(e.Details, &errdetails.RetryInfo{RetryDelay: durationpb.New(RetryAfter)})
	return e
}

// IsBusy reports whether err wraps ErrBusy, or the gRPC status of another sidecar's BusyError.
func IsBusy(err error) bool {
	if err == nil || errors.Is(err, ErrBusy) {
		return err != nil
	}
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == Code {
			return true
		}
	}
	return false
}
