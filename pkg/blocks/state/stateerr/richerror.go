package stateerr

import (
	"errors"

	contrib "github.com/dapr/components-contrib/state"
	kiterrors "github.com/dapr/kit/errors"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// richError is an error for which the driver has chosen the status codes and the details.
type richError struct {
	kit *kiterrors.Error
	// status can have details of types that the sidecar does not know, and kit cannot.
	status *status.Status
}

// asRich returns the store's rich error in err, or nil. An ETag mismatch does not count, because apps depend on its
// status. Nor does the error of another block, such as that of the outbox's broker.
func asRich(err error) *richError {
	kit, ok := kiterrors.FromError(err)
	var outermost interface{ GRPCStatus() *status.Status }
	if !ok || !errors.As(err, &outermost) || errors.As(err, new(*contrib.ETagError)) || errors.As(err, new(*apierror.Error)) {
		return nil
	}
	return &richError{kit: kit, status: outermost.GRPCStatus()}
}

// quoted returns an error whose HTTP body has only the code and a message that quotes r. gRPC clients get r itself.
func (r *richError) quoted(code, what string) *apierror.Error {
	return apierror.New(code, r.kit.HTTPStatusCode(), r.status.Code(), "%s: %w", what, r.kit).WithStatus(r.status)
}

// orRich returns e. If its cause is a rich error, the result has the status codes and the details of that.
func orRich(e *apierror.Error) *apierror.Error {
	rich := asRich(e.Unwrap())
	if rich == nil {
		return e
	}
	e = e.WithStatus(rich.status)
	e.HTTP = rich.kit.HTTPStatusCode()
	for _, d := range rich.status.Details() {
		if known, ok := d.(proto.Message); ok {
			e.Details = append(e.Details, known)
		}
	}
	return e
}
