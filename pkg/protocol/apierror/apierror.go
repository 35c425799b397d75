// Package apierror defines the errors of the sidecar's API. Building blocks return
// an *Error, and the HTTP and gRPC servers encode it.
package apierror

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// domain is the domain of all ErrorInfo details.
const domain = "dapr.io"

// unknownCode is the Code of an error that was not made with one.
const unknownCode = "ERROR"

// Error is an API error that can be sent over HTTP and gRPC.
type Error struct {
	// Code is a stable name, such as "ERR_STATE_GET".
	Code string
	// HTTP is the HTTP status code.
	HTTP int
	// GRPC is the gRPC status code.
	GRPC codes.Code
	// Message is for people. Programs must not depend on it.
	Message string
	// Details are messages of google.rpc, such as ErrorInfo.
	Details []proto.Message

	cause  error
	status *status.Status // see WithStatus
	body   []byte         // see WithBody
}

// New returns an error with a formatted message. Use the verb %w to wrap a cause.
func New(code string, httpStatus int, grpcCode codes.Code, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Code: code, HTTP: httpStatus, GRPC: grpcCode, Message: valid(err.Error()), cause: errors.Unwrap(err)}
}

// valid replaces invalid UTF-8, which callers can send as a part of a name, and which
// neither JSON nor gRPC can encode.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// Error implements error.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the cause, or nil.
func (e *Error) Unwrap() error { return e.cause }

// WithReason adds an ErrorInfo detail. The reason is a stable name such as
// "DAPR_STATE_GET". The metadata may be nil.
func (e *Error) WithReason(reason string, metadata map[string]string) *Error {
	info := &errdetails.ErrorInfo{Reason: reason, Domain: domain}
	if metadata != nil {
		info.Metadata = make(map[string]string, len(metadata))
	}
	for key, value := range metadata {
		info.Metadata[valid(key)] = valid(value)
	}
	return e.with(info)
}

// WithResource adds a ResourceInfo detail, such as ("state", "statestore").
func (e *Error) WithResource(kind, name, owner, description string) *Error {
	return e.with(&errdetails.ResourceInfo{
		ResourceType: kind, ResourceName: valid(name), Owner: valid(owner), Description: valid(description),
	})
}

// WithField adds a BadRequest detail that names an invalid field.
func (e *Error) WithField(field, description string) *Error {
	return e.with(&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{
		Field: valid(field), Description: valid(description),
	}}})
}

// WithStatus sets what gRPC clients get, in place of GRPC, Message and Details.
func (e *Error) WithStatus(s *status.Status) *Error {
	c := *e
	c.GRPC, c.status = s.Code(), s
	return &c
}

// WithBody sets the JSON that HTTP clients get, in place of Code, Message and Details.
func (e *Error) WithBody(body []byte) *Error {
	c := *e
	c.body = body
	return &c
}

func (e *Error) with(m proto.Message) *Error {
	c := *e
	c.Details = append(append([]proto.Message(nil), e.Details...), m)
	return &c
}

// From converts err to an API error. The code is "ERROR" unless err wraps an
// *Error. A gRPC status keeps its status code. Other errors are internal errors.
func From(err error) *Error {
	var e *Error
	if errors.As(err, &e) {
		return e
	}
	if s, ok := status.FromError(err); ok && s.Code() != codes.Unknown {
		return &Error{Code: unknownCode, HTTP: HTTPStatus(s.Code()), GRPC: s.Code(), Message: s.Message(), cause: err}
	}
	return &Error{Code: unknownCode, HTTP: http.StatusInternalServerError, GRPC: codes.Internal, Message: valid(err.Error()), cause: err}
}

// GRPCStatus returns the status that grpc-go sends to the client. gRPC has no field for Code, so that is the
// reason of an ErrorInfo, unless the error has an ErrorInfo of its own.
func (e *Error) GRPCStatus() *status.Status {
	s := &spb.Status{Code: int32(e.GRPC), Message: e.Message}
	details := e.Details
	if e.status != nil {
		s, details = e.status.Proto(), nil
	}
	add := func(m proto.Message) {
		if detail, err := anypb.New(m); err == nil {
			s.Details = append(s.Details, detail)
		}
	}
	for _, d := range details {
		add(d)
	}
	info := &errdetails.ErrorInfo{Reason: e.Code, Domain: domain}
	if e.Code != "" && e.Code != unknownCode && !slices.ContainsFunc(s.GetDetails(), func(d *anypb.Any) bool { return d.MessageIs(info) }) {
		add(info)
	}
	return status.FromProto(s)
}

// MarshalJSON returns the body of an HTTP response.
func (e *Error) MarshalJSON() ([]byte, error) {
	if e.body != nil {
		return e.body, nil
	}
	body := struct {
		ErrorCode string            `json:"errorCode"`
		Message   string            `json:"message"`
		Details   []json.RawMessage `json:"details,omitempty"`
	}{ErrorCode: e.Code, Message: e.Message}
	for _, d := range e.Details {
		raw, err := marshalDetail(d)
		if err != nil {
			return nil, err
		}
		typed := append([]byte(`{"@type":"type.googleapis.com/`), d.ProtoReflect().Descriptor().FullName()...)
		typed = append(typed, '"')
		if len(raw) > 2 {
			typed = append(typed, ',')
		}
		body.Details = append(body.Details, append(typed, raw[1:]...))
	}
	return json.Marshal(body)
}

// marshalDetail returns a detail as JSON, without its type. ErrorInfo and ResourceInfo have their empty fields too, as in Dapr.
func marshalDetail(d proto.Message) ([]byte, error) {
	if info, ok := d.(*errdetails.ErrorInfo); ok { // protojson would write {} for nil
		return json.Marshal(struct {
			Reason   string            `json:"reason"`
			Domain   string            `json:"domain"`
			Metadata map[string]string `json:"metadata"`
		}{info.GetReason(), info.GetDomain(), info.GetMetadata()})
	}
	_, complete := d.(*errdetails.ResourceInfo)
	return protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: complete}.Marshal(d)
}

// HTTPStatus converts a gRPC status code to an HTTP status code, by the rules of
// google.rpc.Code.
func HTTPStatus(c codes.Code) int {
	switch c {
	case codes.OK:
		return http.StatusOK
	case codes.Canceled:
		return 499
	case codes.InvalidArgument, codes.FailedPrecondition, codes.OutOfRange:
		return http.StatusBadRequest
	case codes.DeadlineExceeded:
		return http.StatusGatewayTimeout
	case codes.NotFound:
		return http.StatusNotFound
	case codes.AlreadyExists, codes.Aborted:
		return http.StatusConflict
	case codes.PermissionDenied:
		return http.StatusForbidden
	case codes.Unauthenticated:
		return http.StatusUnauthorized
	case codes.ResourceExhausted:
		return http.StatusTooManyRequests
	case codes.Unimplemented:
		return http.StatusNotImplemented
	case codes.Unavailable:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// GRPCCode converts the HTTP status code of an app's response to a gRPC status code.
// It is not the exact reverse of HTTPStatus: 400 becomes Internal, and 500 becomes
// Unknown.
func GRPCCode(httpStatus int) codes.Code {
	if httpStatus >= 200 && httpStatus < 300 {
		return codes.OK
	}
	switch httpStatus {
	case http.StatusUnauthorized:
		return codes.Unauthenticated
	case http.StatusForbidden:
		return codes.PermissionDenied
	case http.StatusNotFound:
		return codes.NotFound
	case http.StatusConflict:
		return codes.AlreadyExists
	case http.StatusTooManyRequests:
		return codes.ResourceExhausted
	case http.StatusNotImplemented:
		return codes.Unimplemented
	case http.StatusServiceUnavailable:
		return codes.Unavailable
	case http.StatusGatewayTimeout:
		return codes.DeadlineExceeded
	case 499:
		return codes.Canceled
	case http.StatusBadRequest:
		return codes.Internal
	}
	return codes.Unknown
}
