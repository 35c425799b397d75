package actor

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

// The error codes of the actor API that several errors have.
const (
	codeNoRuntime = "ERR_ACTOR_RUNTIME_NOT_FOUND"
	codeMalformed = "ERR_MALFORMED_REQUEST"
	codeInvoke    = "ERR_ACTOR_INVOKE_METHOD"
	codeStateGet  = "ERR_ACTOR_STATE_GET"
	codeStateSave = "ERR_ACTOR_STATE_TRANSACTION_SAVE"
)

// Clients compare the beginnings of these messages with those of Dapr. Do not change them.

func errBadRequest(format string, args ...any) error {
	return apierror.New("ERR_BAD_REQUEST", http.StatusBadRequest, codes.InvalidArgument, format, args...)
}

func errInternal(code, what string, err error) *apierror.Error {
	return apierror.New(code, http.StatusInternalServerError, codes.Internal, "%s: %w", what, err)
}

func errReserved(actorType string) error {
	return apierror.New("ERR_ACTOR_TYPE_RESERVED", http.StatusForbidden, codes.PermissionDenied,
		"actor type %.100q is reserved for the Dapr workflow runtime: use a type that does not begin with %q", actorType, reservedactor.Prefix)
}

func (b *Block) errDisabled() *apierror.Error {
	return apierror.New(codeNoRuntime, http.StatusInternalServerError, codes.Internal, "actor runtime is not configured: %s", b.o.WhyNoPlacement)
}

func errNoStore(err error) error {
	return errInternal(codeNoRuntime, "the state store is not configured to use the actor runtime", err)
}

// errInstanceMissing takes the rest of the message, with its separator.
func errInstanceMissing(rest string) error {
	return apierror.New("ERR_ACTOR_INSTANCE_MISSING", http.StatusBadRequest, codes.Internal, "actor instance is missing%s", rest)
}

// notHosted is the rest of a message about a type that the app has not declared.
func (b *Block) notHosted(actorType string) string {
	return fmt.Sprintf(": this sidecar's app does not host %q%s", actorType, b.advice(actorType))
}

func errTimer(err error) error {
	return errInternal("ERR_ACTOR_TIMER_CREATE", "error creating actor timer", err)
}

// errTimerNotOwned takes the rest of the message, with its separator.
func errTimerNotOwned(rest string) error {
	return apierror.New("ERR_ACTOR_TIMER_NOT_OWNED", http.StatusForbidden, codes.PermissionDenied, "only the sidecar that hosts an actor has its timers%s", rest)
}

// errState converts the error of a read or a transaction, which may be nil.
func errState(code, what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, host.ErrNotActive):
		return errInstanceMissing("")
	case errors.Is(err, state.ErrNoActorStore):
		return errNoStore(err)
	case errors.Is(err, fenced.ErrInvalid):
		return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument, "%w", err)
	}
	e := errInternal(code, what, err)
	if cause, ok := errors.AsType[*apierror.Error](err); ok && cause.HTTP == http.StatusBadRequest {
		e.HTTP, e.GRPC = cause.HTTP, cause.GRPC
	}
	return e
}

// withAdvice adds the fix to the error for a type without a host.
func (b *Block) withAdvice(actor Ref, err error) error {
	switch {
	case !errors.Is(err, placementclient.ErrNoHost):
		return err
	case b.declares(actor.Type):
		return fmt.Errorf("%w: this sidecar's app has the type, but is down, unhealthy or being stopped", err)
	}
	return fmt.Errorf("%w%s", err, b.advice(actor.Type))
}

// errInvoke converts the error of a call of a method.
func (b *Block) errInvoke(actor Ref, err error) error {
	const what = "error invoke actor method"
	e := errInternal(codeInvoke, what, b.withAdvice(actor, err))
	// Another sidecar has sent a whole message.
	message := e.Message
	var remote interface{ GRPCStatus() *status.Status }
	if errors.As(err, &remote) && strings.HasPrefix(remote.GRPCStatus().Message(), what) {
		message = remote.GRPCStatus().Message()
	}
	as := func(code string, httpStatus int, grpcCode codes.Code) error {
		e.Code, e.HTTP, e.GRPC, e.Message = code, httpStatus, grpcCode, message
		return e
	}
	switch {
	case errors.Is(err, host.ErrDepth):
		message = strings.TrimPrefix(message, what+": ")
		return as("ERR_ACTOR_STACK_DEPTH", http.StatusInternalServerError, codes.ResourceExhausted)
	case errors.Is(err, host.ErrDenied):
		return as("ERR_PERMISSION_DENIED", http.StatusForbidden, codes.PermissionDenied)
	case errors.Is(err, host.ErrFull):
		return as(codeInvoke, http.StatusTooManyRequests, codes.ResourceExhausted)
	case errors.Is(err, host.ErrCycle):
		return as(codeInvoke, http.StatusInternalServerError, codes.Internal)
	case errors.As(err, new(*workload.AsleepError)):
		return as(codeInvoke, http.StatusInternalServerError, status.Code(err))
	case errors.Is(err, placementclient.ErrNoPlacement):
		return as("ERR_ACTOR_NO_PLACEMENT", http.StatusBadRequest, codes.Unavailable)
	case errors.Is(err, placementclient.ErrNoHost):
		return as(codeInvoke, http.StatusInternalServerError, codes.FailedPrecondition)
	}
	return e.WithStatus(status.New(codes.Internal, message)) // only over HTTP does Dapr quote the other sidecar's status
}
