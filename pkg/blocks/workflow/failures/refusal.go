package failures

import (
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// RefusalCode returns the gRPC code for the reason for which a retry is refused.
func RefusalCode(reason string) codes.Code {
	if reason == workflowapi.RefusedStillFails || reason == workflowapi.RefusedCompensated {
		return codes.Aborted
	}
	return codes.FailedPrecondition
}
