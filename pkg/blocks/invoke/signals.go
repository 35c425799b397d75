package invoke

import (
	"net/http"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// Sidecars signal to each other in headers and status details whether a call may be retried. These signals are valid
// for one hop, but apps forward headers and return downstream errors unchanged. So the signals are removed from
// everything that an app sends or returns, and from the responses that an app gets.

// signalHeaders are the signals in their canonical spelling, and signalKeys are the same as keys of gRPC metadata.
var (
	signalHeaders = []string{repeatedHeader, exhaustedHeader, failoverHeader, lastResortHeader, injectedHeader}
	signalKeys    = strings.Fields(strings.ToLower(strings.Join(signalHeaders, " ")))
)

// detailsKey is the trailer in which gRPC carries the details of a status.
const detailsKey = "grpc-status-details-bin"

func removeSignalHeaders(h http.Header) {
	for _, name := range signalHeaders {
		delete(h, name)
	}
}

func removeSignalKeys(md metadata.MD) {
	for _, key := range signalKeys {
		delete(md, key)
	}
}

// removeSignals removes the signals from the response of an app.
func removeSignals(resp *app.Response) {
	removeSignalHeaders(resp.Header)
	resp.Details = slices.DeleteFunc(resp.Details, isRefusalDetail)
}

// withoutRefusal returns an error without the details that mark a refusal. It returns other errors unchanged.
func withoutRefusal(err error) error {
	if !isRefusal(err) {
		return err
	}
	s := status.Convert(err).Proto()
	s.Details = slices.DeleteFunc(s.Details, isRefusalDetail)
	return status.ErrorProto(s)
}

func isRefusalDetail(detail *anypb.Any) bool {
	var info errdetails.ErrorInfo
	return detail.UnmarshalTo(&info) == nil && slices.Contains([]string{notListening, stopping, unhealthy}, info.GetReason())
}
