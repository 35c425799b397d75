package errclass

import (
	"errors"
	"net/http"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ErrRetry means that the app has responded with the status RETRY. Every retry policy matches it.
var ErrRetry = errors.New("the app asks for the event again")

// Response is an error that a response has caused.
type Response interface {
	error
	// ResponseStatus returns an HTTP status, which is from 100, or a gRPC code. It returns 0 if the status is unknown.
	ResponseStatus() int
}

// MarkStatus returns a Response that wraps err, has its text, and is of the class of the status. It returns nil for nil.
func MarkStatus(err error, status int) error {
	if err == nil {
		return nil
	}
	return &response{OfStatus(status).Mark(err), status}
}

type response struct {
	error
	status int
}

func (r *response) Unwrap() error       { return r.error }
func (r *response) ResponseStatus() int { return r.status }

// StatusOf returns the status of the response that has caused an error, if that is a Response or an HTTP error of a
// cloud's SDK. Otherwise, it returns 0.
func StatusOf(err error) int {
	if r, ok := errors.AsType[Response](err); ok {
		return r.ResponseStatus()
	}
	if status.Code(err) != codes.Unknown { // The errors of pluggable components have both, and the gRPC code counts.
		return 0
	}
	// A response with 200 can fail too, when its body is cut off.
	if code := cloudStatus(err); code >= http.StatusMultipleChoices {
		return code
	}
	return 0
}

// The SDKs of AWS and Google are only in daprd-all, so their errors are recognized by their methods.
type (
	awsResponse interface {
		error
		HTTPStatusCode() int
	}
	awsFailure interface {
		error
		ErrorCode() string
	}
	googleResponse interface {
		error
		HTTPCode() int
	}
)

// awsThrottling has the codes that AWS sends with the status 400, where other servers respond with 429.
var awsThrottling = []string{
	"Throttling", "Throttled", "ThrottlingException", "ThrottledException", "RequestThrottled", "RequestThrottledException",
	"TooManyRequestsException", "ProvisionedThroughputExceededException", "RequestLimitExceeded", "LimitExceededException",
}

func cloudStatus(err error) int {
	if e, ok := errors.AsType[awsFailure](err); ok && slices.Contains(awsThrottling, e.ErrorCode()) {
		return http.StatusTooManyRequests
	}
	if e, ok := errors.AsType[awsResponse](err); ok {
		return e.HTTPStatusCode()
	}
	if e, ok := errors.AsType[*azcore.ResponseError](err); ok {
		return e.StatusCode
	}
	if e, ok := errors.AsType[googleResponse](err); ok {
		return e.HTTPCode()
	}
	return 0
}
