package admission

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/apierror"
)

// Code is the API's error code for a request that is refused because of overload.
const Code = "ERR_OVERLOADED"

// ErrBusy matches each BusyError in errors.Is.
var ErrBusy = errors.New("the sidecar is overloaded")

// BusyError means that a call was refused because too much work waits. The call has had no effect.
type BusyError struct {
	// Reason says what is full, and what the user can change.
	Reason string
	// Wait is how long the caller should pause. It is rounded up to whole seconds, and 0 means one second.
	Wait time.Duration
}

// Error implements error.
func (e *BusyError) Error() string { return fmt.Sprintf("%v: %s", ErrBusy, e.Reason) }

// Is reports whether target is ErrBusy.
func (e *BusyError) Is(target error) bool { return target == ErrBusy }

// RetryAfter returns how long the caller should pause, in whole seconds.
func (e *BusyError) RetryAfter() time.Duration {
	return max(time.Second, (e.Wait + time.Second - 1).Truncate(time.Second))
}

// GRPCStatus returns a status that IsBusy recognizes in another sidecar.
func (e *BusyError) GRPCStatus() *status.Status { return forAPI(e).GRPCStatus() }

// RetryAfter returns how long the caller should pause after an error for which IsBusy is true, in whole seconds.
func RetryAfter(err error) time.Duration {
	if busy, ok := errors.AsType[*BusyError](err); ok {
		return busy.RetryAfter()
	}
	return time.Second
}

func forAPI(err error) *apierror.Error {
	e := apierror.New(Code, http.StatusTooManyRequests, codes.ResourceExhausted, "%w", err)
	e.Details = append(e.Details, &errdetails.RetryInfo{RetryDelay: durationpb.New(RetryAfter(err))})
	return e
}

// Relay returns the error for the client of a request that another sidecar has refused.
func Relay(err error) *apierror.Error { return forAPI(err) }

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

var refusalText = regexp.MustCompile(`(?i)` + Code + `|` + ErrBusy.Error() + `|` + ErrOverloaded.Error() + `|resource_?exhausted|too ?many ?requests|\b429\b`)

// QuotesRefusal reports whether the text of an app's failure mentions a refusal, in the way in which SDKs and HTTP
// clients word one. Another server may have refused the app too, so the result counts only together with Pass.Overloaded.
func QuotesRefusal(text string) bool { return refusalText.MatchString(text) }
