package search

import (
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// The error codes of the search API. The errors of a driver have the names of gRPC's codes.
const (
	codeNotConfigured = "ERR_SEARCH_STORE_NOT_CONFIGURED"
	codeNotFound      = "ERR_SEARCH_STORE_NOT_FOUND"
	codeInvalid       = "ERR_SEARCH_INVALID_REQUEST"
)

func errNotConfigured() *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition, "search store is not configured")
}

func errNotReady(store string, reason error) *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition, "search store %s is declared but not ready: %w", store, reason)
}

func errNotFound(store string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusNotFound, codes.NotFound, "search store %s is not found", store)
}

func (s *store) invalid(m *retrieval.Mistake) error {
	e := apierror.New(codeInvalid, http.StatusBadRequest, codes.InvalidArgument, "%s", m.Message)
	return m.WithDetails(e, group, s.name, "DAPR_SEARCH_INVALID_REQUEST")
}
