package invoke

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const codeDirectInvoke = "ERR_DIRECT_INVOKE"

// ErrNoTarget is the error of a request that names no app.
var ErrNoTarget = errors.New("failed getting app id either from the URL path or the header dapr-app-id")

func errNoTarget() *apierror.Error {
	return apierror.New(codeDirectInvoke, http.StatusNotFound, codes.NotFound, "%w", ErrNoTarget)
}

// errInvoke is the error of a call that got no response from the target.
func errInvoke(target string, err error) *apierror.Error {
	const format = "failed to invoke, id: %s, err: %w"
	target = secrettext.Mask(target) // A URL may have a password, and apps log this error.
	if admission.IsBusy(err) {
		return admission.Relay(fmt.Errorf(format, target, withoutCode{err}))
	}
	if isRefusal(err) {
		err = errclass.AppAway.Mark(err)
	}
	httpStatus := http.StatusInternalServerError
	if status.Code(err) == codes.PermissionDenied {
		httpStatus = http.StatusForbidden
	}
	return apierror.New(codeDirectInvoke, httpStatus, codes.Internal, format, target, withoutCode{err})
}

// These reasons appear in the status of a call that a sidecar has refused. The app has not received the call, so the
// caller can retry it.
const (
	// notListening says that the sidecar cannot connect to its app, as when nothing listens on the port.
	notListening = "APP_NOT_LISTENING"
	// stopping says that the app is being stopped. Only a call with failoverHeader gets it.
	stopping = "APP_STOPPING"
	// unhealthy says that the app fails its health checks. It comes with notListening, which older callers know.
	unhealthy = "APP_UNHEALTHY"
)

var (
	errStopping  = refusal(errors.New("the app is being stopped"), stopping)
	errUnhealthy = refusal(app.ErrUnhealthy, notListening, unhealthy)
)

func errNotListening(err error) error { return refusal(err, notListening) }

func refusal(err error, reasons ...string) error {
	s := status.New(codes.Unavailable, withoutCode{err}.Error())
	for _, reason := range reasons {
		var detailsErr error
		if s, detailsErr = s.WithDetails(&errdetails.ErrorInfo{Reason: reason, Domain: "dapr.io"}); detailsErr != nil {
			return err
		}
	}
	return s.Err()
}

func isRefusal(err error) bool  { return hasReason(err, notListening, stopping) }
func isStopping(err error) bool { return hasReason(err, stopping) }

func hasReason(err error, reasons ...string) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, ok := detail.(*errdetails.ErrorInfo)
		return ok && slices.Contains(reasons, info.GetReason())
	})
}

// withoutCode is an error whose text omits the prefix "rpc error: code = …".
type withoutCode struct{ error }

func (w withoutCode) Error() string {
	var s interface{ GRPCStatus() *status.Status }
	if errors.As(w.error, &s) {
		return s.GRPCStatus().Message()
	}
	return w.error.Error()
}

func (w withoutCode) Unwrap() error { return w.error }
