package jobs

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// The error codes of the jobs API.
const (
	codeEmpty         = "DAPR_SCHEDULER_EMPTY"
	codeNameEmpty     = "DAPR_SCHEDULER_JOB_NAME_EMPTY"
	codeScheduleEmpty = "DAPR_SCHEDULER_SCHEDULE_EMPTY"
	codeName          = "DAPR_SCHEDULER_JOB_NAME"
	codeMalformed     = "ERR_MALFORMED_REQUEST"
)

// operation has the error code of a call of the scheduler, and what the call does.
type operation struct{ code, verb string }

var (
	scheduling = operation{"DAPR_SCHEDULER_SCHEDULE_JOB", "schedule job"}
	getting    = operation{"DAPR_SCHEDULER_GET_JOB", "get job"}
	listing    = operation{"DAPR_SCHEDULER_LIST_JOBS", "list jobs"}
	deleting   = operation{"DAPR_SCHEDULER_DELETE_JOB", "delete job"}
)

func (b *Block) newError(code string, httpStatus int, grpcCode codes.Code, message string) error {
	about := map[string]string{"appID": b.o.AppID, "namespace": cmp.Or(b.o.Namespace, "default")}
	return apierror.New(code, httpStatus, grpcCode, "%s", message).WithReason(code, about)
}

// errEmpty has a message that clients compare with Dapr's. Do not change it.
func (b *Block) errEmpty(what, code string) error {
	return b.newError(code, http.StatusBadRequest, codes.InvalidArgument, what+" is empty")
}

func (b *Block) errName(message string) error {
	return b.newError(codeName, http.StatusBadRequest, codes.InvalidArgument, message)
}

func (b *Block) errNoScheduler(op operation) error {
	return b.newError(op.code, http.StatusInternalServerError, codes.FailedPrecondition, "failed to "+op.verb+" due to: "+b.o.WhyNoScheduler)
}

// failure converts an error of the scheduler. It returns nil for nil.
func (b *Block) failure(op operation, name string, err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	code, reason := s.Code(), s.Message()
	switch code {
	case codes.NotFound: // SDKs expect Dapr's status for it
		return errclass.Missing.Mark(b.newError(op.code, http.StatusInternalServerError, codes.Internal, "failed to "+op.verb+" due to: job not found: "+name))
	case codes.AlreadyExists:
		reason = fmt.Sprintf("the job %q already exists: set overwrite to true to replace it", name)
	case codes.Unknown:
		code = codes.Internal
	}
	return b.newError(op.code, apierror.HTTPStatus(code), code, "failed to "+op.verb+" due to: "+reason)
}

// schedulingFailure converts the error for a new job. Apps schedule their jobs at each start, so it is normal that one
// exists.
func (b *Block) schedulingFailure(ctx context.Context, name string, err error) error {
	if status.Code(err) == codes.AlreadyExists {
		diagnostics.MarkExpected(ctx)
	}
	return b.failure(scheduling, name, err)
}

func errMalformed(format string, args ...any) error {
	return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument, format, args...)
}
