package workflow

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

// Clients compare the beginnings of these messages with those of Dapr. Do not change them.

// operation has the error code of an operation, and the first words of its errors, with a verb for the name or id.
type operation struct{ code, what string }

var (
	starting    = operation{"ERR_START_WORKFLOW", "error starting workflow '%.200s'"}
	getting     = operation{"ERR_GET_WORKFLOW", "error while getting workflow info on instance '%.200s'"}
	raising     = operation{"ERR_RAISE_EVENT_WORKFLOW", "error raising event on workflow '%.200s'"}
	pausing     = operation{"ERR_PAUSE_WORKFLOW", "error pausing workflow %.200s"}
	resuming    = operation{"ERR_RESUME_WORKFLOW", "error resuming workflow %.200s"}
	terminating = operation{"ERR_TERMINATE_WORKFLOW", "error terminating workflow '%.200s'"}
	purging     = operation{"ERR_PURGE_WORKFLOW", "error purging workflow %.200s"}
)

// fail converts an error, which may be nil, for the management API.
func (o operation) fail(subject string, err error) error {
	if err == nil || admission.IsBusy(err) {
		return err
	}
	cause := apierror.From(err)
	refused := cause.HTTP == http.StatusBadRequest || cause.HTTP == http.StatusTooManyRequests
	if refused && cause.Code != noCode {
		return cause
	}
	e := apierror.New(o.code, http.StatusInternalServerError, codes.Internal, "%s: %w", fmt.Sprintf(o.what, subject), cause)
	switch cause.GRPC {
	case codes.NotFound:
		if o == terminating || o == purging {
			return errNotFound(subject)
		}
		if o != raising { // That event is lost.
			return errclass.Missing.Mark(e)
		}
	case codes.AlreadyExists, codes.InvalidArgument, codes.PermissionDenied:
		e.HTTP, e.GRPC = cause.HTTP, cause.GRPC
	case codes.Aborted:
		if o == starting || o == purging { // the ended instance with that ID still has work
			e.HTTP, e.GRPC = cause.HTTP, cause.GRPC
		}
	case codes.ResourceExhausted:
		if o == raising { // the instance applies backpressure, and the caller can try again
			e.HTTP, e.GRPC = cause.HTTP, cause.GRPC
		}
	default:
	}
	return e
}

// forOperator converts an error, which may be nil, for the routes of package workflowapi.
func forOperator(id string, err error) error {
	if err == nil || admission.IsBusy(err) {
		return err
	}
	e := *apierror.From(err)
	switch {
	case e.Code != noCode:
	case e.GRPC == codes.NotFound:
		return errNotFound(id)
	case e.GRPC == codes.AlreadyExists, e.GRPC == codes.FailedPrecondition:
		e.Code, e.HTTP = workflowapi.CodeConflict, http.StatusConflict
	case e.GRPC == codes.InvalidArgument:
		e.Code = codeBadRequest
	default:
		e.Code = "ERR_WORKFLOW"
	}
	return &e
}

// explained adds to an error, which may be nil, what the user can do about it. appID is the app that has the instance.
func explained(ctx context.Context, appID string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(context.Cause(ctx), errStopping):
		return errStopping
	case errors.Is(err, state.ErrNoActorStore):
		return errNoStore(err)
	case errors.Is(err, record.ErrInvalid):
		return errInvalid(codeBadRequest, "%w", err)
	case errors.As(err, new(*workload.AsleepError)):
		return apierror.New(workflowapi.CodeNoWorker, http.StatusServiceUnavailable, codes.Unavailable, "%s", err.Error())
	case errors.Is(err, engine.ErrNoWorker):
		return apierror.New(workflowapi.CodeNoWorker, http.StatusServiceUnavailable, codes.Unavailable,
			"no worker of the app %s is connected to a sidecar: start the app's workflow runtime, and check that it uses its sidecar's gRPC port", appID)
	}
	return err
}

// errStopping has the code after which the SDKs ask again.
var errStopping = status.Error(codes.Unavailable, "the sidecar is shutting down")

const (
	codeBadRequest = "ERR_BAD_REQUEST"
	codeNotSetUp   = "ERR_ACTOR_RUNTIME_NOT_FOUND"
	// noCode is what apierror.From gives to the errors of the engine.
	noCode = "ERROR"
)

func errInvalid(code, format string, args ...any) error {
	return apierror.New(code, http.StatusBadRequest, codes.InvalidArgument, format, args...)
}

func errNotFound(id string) error {
	return apierror.New(workflowapi.CodeNotFound, http.StatusNotFound, codes.NotFound, "unable to find workflow with the provided instance ID: %.200s", id)
}

func errNotSetUp(format string, args ...any) error {
	return apierror.New(codeNotSetUp, http.StatusInternalServerError, codes.Internal, format, args...)
}

func errNoStore(err error) error {
	return errNotSetUp("the state store is not configured to use the actor runtime, which workflows need: %w", err)
}

func isNotFound(err error) bool { return status.Code(err) == codes.NotFound }

// checkText refuses what the messages of workflows cannot carry.
func checkText(what, text string) error {
	if !utf8.ValidString(text) {
		return errInvalid(codeBadRequest, "the %s is not UTF-8: send text such as JSON, and encode binary data, for example as base64", what)
	}
	return nil
}
