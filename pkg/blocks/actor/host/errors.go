package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// Call wraps these errors, also if they come from another sidecar of this project.
var (
	// ErrInvalid means that the type or the id of the actor is not allowed.
	ErrInvalid = errors.New("invalid actor")
	// ErrDepth means that an actor has as many reentrant turns as its type allows.
	ErrDepth = errors.New("maximum stack depth exceeded")
	// ErrCycle means that the call would wait for a turn that waits for the call.
	ErrCycle = errors.New("actors call each other in a cycle")
	// ErrFull means that the mailbox is full, that the sidecar can activate no more actors, or that the app still runs
	// a turn that was cut off.
	ErrFull = errors.New("the actor cannot take the call")
	// ErrDenied means that the caller may not call the actor.
	ErrDenied = errors.New("the call of the actor is denied")
	// ErrMoved means that the sidecar which got the call does not host the actor. Dapr's sidecars compare its text.
	ErrMoved = errors.New("remote actor moved")
	// ErrNotRun means that the call has not reached the actor, and may succeed soon. A Handler can wrap it, too.
	ErrNotRun = errors.New("the call has not reached the actor")
	// ErrCutOff means that the actor had to leave its host during the call, or that the host was lost. It may have run.
	ErrCutOff = errors.New("the call was cut off, because the actor was moved or stopped")
)

// ErrNotActive is the error of a transaction of an actor that is not active on this sidecar.
var ErrNotActive = errors.New("actor instance is missing")

// ErrSkipped is the error of a Handler that has dropped a reminder or timer without calling the app. The call succeeds.
var ErrSkipped = errors.New("the firing is outdated")

var errUnreachable = errors.New("its sidecar cannot be reached")

var errPermanent = errors.New("permanent")

// Permanent marks an error of a Handler after which no policy repeats the call, such as an unknown method.
func Permanent(err error) error { return marked{err, errPermanent} }

// marked wraps an error so that errors.Is also matches mark. The text stays the same.
type marked struct {
	error
	mark error
}

func (m marked) Unwrap() error { return m.error }

func (m marked) Is(target error) bool { return target == m.mark }

const (
	reasonFull = "ACTOR_FULL"
	// reasonAppAway follows the reason of ErrNotRun, which older sidecars know, if the error is marked with errclass.AppAway.
	reasonAppAway = "ACTOR_APP_AWAY"
	// reasonResponse says that the app has responded with the status in the metadata statusKey.
	reasonResponse = "ACTOR_RESPONSE"
	statusKey      = "status"
)

// kinds are the errors that keep their meaning between sidecars: the reason is in the details of the status.
var kinds = []struct {
	err    error
	reason string
	code   codes.Code
	// final says that a repeated call would fail again.
	final bool
}{
	{ErrInvalid, "ACTOR_INVALID", codes.InvalidArgument, true},
	{ErrDepth, "ACTOR_STACK_DEPTH", codes.ResourceExhausted, true},
	{ErrCycle, "ACTOR_CALL_CYCLE", codes.Internal, true},
	{ErrDenied, "ACTOR_DENIED", codes.PermissionDenied, true},
	{errPermanent, "ACTOR_PERMANENT", codes.Internal, true},
	{ErrFull, reasonFull, codes.ResourceExhausted, false},
	{ErrCutOff, "ACTOR_CUT_OFF", codes.Internal, false},
	{ErrNotRun, "ACTOR_NOT_RUN", codes.Unavailable, false},
	{admission.ErrBusy, admission.Code, codes.ResourceExhausted, false},
	{admission.ErrOverloaded, "ACTOR_OVERLOADED", codes.Internal, false},
	{errclass.Timeout, "ACTOR_TIMEOUT", codes.Internal, false},
	{errclass.Rejected, "ACTOR_REJECTED", codes.Internal, false},
}

func isFinal(err error) bool {
	for _, k := range kinds {
		if k.final && errors.Is(err, k.err) {
			return true
		}
	}
	return false
}

// methodPrefix begins the message of a failed call of a method, as in Dapr.
const methodPrefix = "error invoke actor method: "

// toPeer converts the error of a call to the status for the sidecar that has passed it on. The code is Unavailable
// only if the actor has not run, because Dapr's sidecars repeat the call then.
func toPeer(c *Call, err error) error {
	if err == nil {
		return nil
	}
	prefix, moved := methodPrefix, codes.Internal
	if c.Reminder != nil {
		prefix, moved = "", codes.FailedPrecondition
	}
	if errors.Is(err, ErrMoved) {
		return status.Error(moved, prefix+ErrMoved.Error())
	}
	text := prefix + strings.ToValidUTF8(err.Error(), "\uFFFD") // it may quote the app's response
	code, details := kindDetails(err)
	if response := errclass.StatusOf(err); response != 0 {
		details = append(details, &errdetails.ErrorInfo{Reason: reasonResponse, Domain: "dapr.io", Metadata: map[string]string{statusKey: strconv.Itoa(response)}})
	}
	if s, detailsErr := status.New(code, text).WithDetails(details...); detailsErr == nil {
		return s.Err()
	}
	return status.Error(codes.Internal, text)
}

// kindDetails returns the code and the details that tell another sidecar the kind of an error.
func kindDetails(err error) (codes.Code, []protoadapt.MessageV1) {
	for _, k := range kinds {
		if !errors.Is(err, k.err) {
			continue
		}
		details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: k.reason, Domain: "dapr.io"}}
		if k.reason == admission.Code { // an older sidecar knows only the second reason
			details = append(details, &errdetails.ErrorInfo{Reason: reasonFull, Domain: "dapr.io"})
		}
		if errors.Is(err, errclass.AppAway) {
			details = append(details, &errdetails.ErrorInfo{Reason: reasonAppAway, Domain: "dapr.io"})
		}
		return k.code, details
	}
	return codes.Internal, nil
}

// fromPeer maps the status of a failed call to another sidecar to the errors of this package.
func fromPeer(ctx context.Context, err error) error {
	s := status.Convert(err)
	// Only the whole text counts: the error of an actor that has run may quote it.
	if text := s.Message(); text == methodPrefix+ErrMoved.Error() || text == ErrMoved.Error() {
		return peerError{marked{err, ErrMoved}}
	}
	var reasons []string
	for _, detail := range s.Details() {
		info, _ := detail.(*errdetails.ErrorInfo)
		reasons = append(reasons, info.GetReason())
	}
	for _, reason := range reasons {
		for _, k := range kinds {
			switch {
			case reason != k.reason:
			case slices.Contains(reasons, reasonAppAway):
				return awayError{peerError{marked{err, k.err}}}
			default:
				return peerError{marked{err, k.err}}
			}
		}
	}
	// These errors drop their gRPC status, because clients retry a call after Unavailable.
	switch {
	case errors.Is(context.Cause(ctx), errHostGone):
		return fmt.Errorf("%w: %w; %w", ErrCutOff, errHostGone, app.ErrInterrupted)
	// No sidecar responds with Canceled, so unless the caller has left, this sidecar has closed the connection as it ends.
	case errors.Is(err, app.ErrInterrupted), s.Code() == codes.Canceled && ctx.Err() == nil:
		broken := errors.New("the connection to the actor's sidecar has failed: " + s.Message())
		return marked{marked{broken, app.ErrInterrupted}, ErrCutOff}
	case unreachable(err):
		return fmt.Errorf("%w: %w: %s", ErrNotRun, errUnreachable, s.Message())
	}
	return err
}

// withResponse makes the error of a failed call to another sidecar an errclass.Response, if the app there has responded.
func withResponse(err error) error {
	for _, detail := range status.Convert(err).Details() {
		if info, _ := detail.(*errdetails.ErrorInfo); info.GetReason() == reasonResponse {
			response, _ := strconv.Atoi(info.GetMetadata()[statusKey]) // 0 means that it is unknown
			return responseError{err, response}
		}
	}
	return err
}

// responseError is the status that another sidecar has sent, with the status of its app's response.
type responseError struct {
	error
	response int
}

func (e responseError) Unwrap() error       { return e.error }
func (e responseError) ResponseStatus() int { return e.response }

// GRPCStatus keeps the message, to which package status would add the code.
func (e responseError) GRPCStatus() *status.Status { return status.Convert(e.error) }

// peerError is the status that another sidecar has sent, marked with the matching error of this package.
type peerError struct{ marked }

// GRPCStatus keeps the message, to which package status would add the code.
func (e peerError) GRPCStatus() *status.Status { return status.Convert(e.error) }

// awayError is a peerError that also matches errclass.AppAway.
type awayError struct{ peerError }

func (e awayError) Is(target error) bool { return target == errclass.AppAway || e.peerError.Is(target) }

// unreachable reports whether the connection to a sidecar has failed, or that sidecar demands another secret.
func unreachable(err error) bool {
	s := status.Convert(err)
	return (s.Code() == codes.Unavailable || s.Code() == codes.Unauthenticated) && len(s.Details()) == 0
}
