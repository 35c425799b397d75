package failures

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

// This file tells the errors of workflows that a repetition cannot change from the temporary ones. Only the
// temporary ones are retried. Each function is for one source, because a gRPC code means something else from each.

// PermanentFromWorker is for the errors of workers.Pool.
func PermanentFromWorker(err error) bool { return errors.As(err, new(*workers.TooLargeError)) }

// PermanentFromStore is for the errors of record.Store. A driver declares its limits for keys and values with a *driver.KeyError.
func PermanentFromStore(err error) bool {
	return errors.Is(err, record.ErrInvalid) || errors.As(err, new(*driver.KeyError))
}

// PermanentFromScheduler is for the errors of the scheduler. One that is full or does not know the sidecar can be repaired.
func PermanentFromScheduler(err error) bool { return status.Code(err) == codes.InvalidArgument }

// PermanentFromReplica is for the errors of a call that another sidecar is to serve, such as the run of an activity.
func PermanentFromReplica(err error) bool {
	return status.Code(err) == codes.PermissionDenied || errors.Is(err, host.ErrDenied) || errors.Is(err, host.ErrInvalid)
}

// PermanentFromInstance is for the errors of a call of an instance.
func PermanentFromInstance(err error) bool {
	code := status.Code(err)
	return code == codes.NotFound || code == codes.AlreadyExists || code == codes.InvalidArgument || PermanentFromReplica(err)
}
