package vector

import (
	"net/http"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// The error codes of the vector API. An error of a driver has the name of its gRPC code instead.
const (
	codeNotConfigured = "ERR_VECTOR_STORE_NOT_CONFIGURED"
	codeNotFound      = "ERR_VECTOR_STORE_NOT_FOUND"
	codeInvalid       = "ERR_VECTOR_INVALID_REQUEST"
)

func errNotConfigured() *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"vector store is not configured: add a component such as vector.sqlite")
}

func errNotReady(store string, reason error) *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"vector store %s is declared but not ready: %w", store, reason)
}

func errNotFound(store string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusNotFound, codes.NotFound, "vector store %s is not found", store)
}

func (s *store) invalid(m *retrieval.Mistake) error {
	e := apierror.New(codeInvalid, http.StatusBadRequest, codes.InvalidArgument, "%s", m.Message)
	return m.WithDetails(e, category, s.name, "DAPR_VECTOR_INVALID_REQUEST")
}

// statusOf returns the error of one record or query, as a response carries it.
func statusOf(err error) *spb.Status { return status.Convert(err).Proto() }
