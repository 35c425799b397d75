// Package retrieval has what the APIs of the search and vector blocks share: the errors of drivers, the options of
// writes, the limits of JSON objects, and the HTTP form of their messages. It also has the background work of their
// drivers.
package retrieval

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// FromDriver returns the API error for a failed call of a driver, or nil for nil. A gRPC status keeps its code and its
// details, and the error code is the name of the gRPC code, such as NOT_FOUND.
func FromDriver(err error) error {
	if err == nil {
		return nil
	}
	s, isStatus := status.FromError(err)
	c := s.Code()
	switch {
	case errors.Is(err, outbound.ErrTimeout), errors.Is(err, errWaitExpired), errors.Is(err, context.DeadlineExceeded):
		c = codes.DeadlineExceeded
	case errors.Is(err, context.Canceled):
		c = codes.Canceled
	case errors.Is(err, resiliency.ErrRefused):
		c = codes.Unavailable
	case !isStatus:
		c = codes.Internal
	}
	e := &apierror.Error{Code: code.Code(c).String(), HTTP: apierror.HTTPStatus(c), GRPC: c, Message: strings.ToValidUTF8(s.Message(), "\uFFFD")}
	if c == codes.Canceled {
		e.HTTP = http.StatusRequestTimeout
	}
	for _, detail := range s.Details() {
		if m, ok := detail.(proto.Message); ok {
			e.Details = append(e.Details, m)
		}
	}
	return e
}

// Final is for outbound.Target.Final. It reports the errors that a retry cannot change, and an expired wait.
func Final(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.FailedPrecondition, codes.OutOfRange:
		return true
	}
	return errors.Is(err, errWaitExpired)
}
