package diagnostics

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// This file classifies the errors of API calls for traces and symptoms. It tells refusals from normal results,
// and words the reason of a failure for a span.

// MarkExpected says that the error with which the API call of ctx is about to end is no failure. It is for the errors
// by which an app learns whether something exists, such as the index that it creates at each start. The span keeps its
// status code.
func MarkExpected(ctx context.Context) {
	trace.SpanFromContext(ctx).SetStatus(codes.Ok, "") // the server's later status cannot replace this one
}

// maxReason is the number of bytes that a span keeps of an error.
const maxReason = 900

// MarkFailed gives the span of a failed API call its reason, without what has the form of a secret. An error can quote
// the request, and spans leave the machine.
func MarkFailed(span trace.Span, reason string) {
	if !span.IsRecording() {
		return
	}
	// Masking is slow for a long text, and can make it longer. It recognizes a secret that ends at the ellipsis.
	span.SetStatus(codes.Error, cut(secrettext.MaskOutput(cut(reason))))
}

func cut(text string) string {
	return strings.ToValidUTF8(printable.CutBytes(text, maxReason, "…"), "")
}

// Refusal marks an error as one with which a server refuses a request itself, whatever status the client gets.
func Refusal(err error) error { return refusal{err} }

type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// StatusRefusal is Refusal for a gRPC status.
func StatusRefusal(code grpccodes.Code, message string) error {
	return statusRefusal{status.New(code, message)}
}

type statusRefusal struct{ status *status.Status }

func (r statusRefusal) Error() string              { return r.status.Err().Error() }
func (r statusRefusal) GRPCStatus() *status.Status { return r.status }

// Verdict is what the end of an API call says about the request.
type Verdict int

// The verdicts.
const (
	// Accepted is a success or a normal result, such as a missing key or an ETag conflict.
	Accepted Verdict = iota
	// Refused means that the request or a setting must change, or that the request exceeds a limit.
	Refused
	// Unknown is a failure of the sidecar or of what it calls, or a call that its client has given up.
	Unknown
)

// VerdictOf returns the verdict for the error of an API call, which may be nil. relayed is true for service invocation, whose
// statuses come from another app.
func VerdictOf(err error, relayed bool) Verdict {
	switch {
	case err == nil:
		return Accepted
	case errors.As(err, new(refusal)), errors.As(err, new(statusRefusal)):
		return Refused
	case relayed:
		return Accepted
	}
	e := apierror.From(err)
	switch e.HTTP {
	case http.StatusNotFound:
		if e.GRPC == grpccodes.InvalidArgument { // Dapr responds so to a publisher's mistakes
			return Refused
		}
		return Accepted
	case http.StatusConflict, http.StatusPreconditionFailed, http.StatusRequestedRangeNotSatisfiable:
		return Accepted
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusRequestEntityTooLarge,
		http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusNotImplemented:
		return Refused
	}
	return Unknown
}
