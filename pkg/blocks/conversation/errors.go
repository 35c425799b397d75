package conversation

import (
	"net/http"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// The error codes of the conversation API.
const (
	codeNotFound      = "ERR_CONVERSATION_NOT_FOUND"
	codeMissingInputs = "ERR_CONVERSATION_MISSING_INPUTS"
	codeInvalid       = "ERR_CONVERSATION_INVALID_PARMS" // as Dapr spells it
	codeInvoke        = "ERR_CONVERSATION_INVOKE"
)

// failed begins the messages about a request, as in Dapr. Clients compare it.
const failed = "failed conversing with component %s: "

func errNotFound(name string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusBadRequest, codes.InvalidArgument, "failed finding conversation component %s", name)
}

func errNotReady(name string, reason error) *apierror.Error {
	return apierror.New(codeInvoke, http.StatusInternalServerError, codes.Internal,
		"conversation component %s is declared but not ready: %w", name, reason)
}

func errMissingInputs(name string) *apierror.Error {
	return apierror.New(codeMissingInputs, http.StatusBadRequest, codes.InvalidArgument,
		failed+"missing inputs in request", name)
}

func errInvalid(name, mistake string) *apierror.Error {
	return apierror.New(codeInvalid, http.StatusBadRequest, codes.InvalidArgument,
		failed+"invalid params: %s", name, mistake)
}

// errInvoke is the error of a failed call of a model. It tells the app when to try again, if the model has said that.
func errInvoke(name string, err error) *apierror.Error {
	e := apierror.New(codeInvoke, http.StatusInternalServerError, codes.Internal, failed+"%w", name, err)
	if modelapi.HasStatus(err, http.StatusTooManyRequests) {
		e.HTTP, e.GRPC = http.StatusTooManyRequests, codes.ResourceExhausted
	}
	if pause := resiliency.RetryAfter(err); pause > 0 {
		e.Details = append(e.Details, &errdetails.RetryInfo{RetryDelay: durationpb.New(pause)})
	}
	return e
}
