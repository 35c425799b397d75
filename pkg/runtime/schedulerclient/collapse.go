package schedulerclient

import (
	"context"
	"net/http"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// This file reads the options of jobs and reminders that Dapr's messages cannot carry: collapseMissed over
// gRPC, and any duration as the interval of a failure policy, where protobuf's JSON has only seconds.

const collapseKey = "dapr-collapse-missed"

// CollapseRequested reads the metadata of a call that creates a job or reminder. Its error is an *apierror.Error.
func CollapseRequested(ctx context.Context) (requested bool, err error) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, collapseKey) {
		if requested, err = strconv.ParseBool(value); err != nil {
			return false, apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, "the metadata %s is %q: use true or false", collapseKey, value)
		}
	}
	return requested, nil
}

// ReportCollapse sets the header of the response to a call that reads one, if it collapses.
func ReportCollapse(ctx context.Context, collapses bool) {
	if collapses {
		_ = grpc.SetHeader(ctx, metadata.Pairs(collapseKey, "true")) // it fails only if the caller has left
	}
}
