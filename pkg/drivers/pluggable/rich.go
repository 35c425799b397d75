package pluggable

import (
	"net/http"
	"strconv"

	kiterrors "github.com/dapr/kit/errors"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// A rich error has these keys in the metadata of its ErrorInfo.
const (
	richMark   = "kit_error"
	richStatus = "http_code"
	richTag    = "tag"
)

// newFailure returns the error for a status of the component. If the status is marked as a rich error, the failure
// wraps what a compiled-in driver would return, and its status is without the keys that are meant for the sidecar.
func newFailure(s *status.Status) *failure {
	clean := s.Proto() // a copy
	for _, detail := range clean.GetDetails() {
		var info errdetails.ErrorInfo
		if detail.UnmarshalTo(&info) != nil || info.GetMetadata()[richMark] != "true" {
			continue
		}
		httpStatus, _ := strconv.Atoi(info.GetMetadata()[richStatus])
		if httpStatus < http.StatusBadRequest || httpStatus > 599 { // an error must not look like a success
			httpStatus = apierror.HTTPStatus(s.Code())
		}
		rich := kiterrors.NewBuilder(s.Code(), httpStatus, s.Message(), info.GetMetadata()[richTag], "")
		for _, key := range []string{richMark, richStatus, richTag} {
			delete(info.GetMetadata(), key)
		}
		if detail.MarshalFrom(&info) != nil {
			break
		}
		s = status.FromProto(clean)
		for _, d := range s.Details() {
			if known, ok := d.(proto.Message); ok {
				rich.WithDetails(known)
			}
		}
		return &failure{status: s, rich: rich.Build()}
	}
	return &failure{status: s}
}
