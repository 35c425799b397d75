package search

import (
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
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

func errInvalid(field, format string, args ...any) error {
	e := apierror.New(codeInvalid, http.StatusBadRequest, codes.InvalidArgument, field+": "+format, args...)
	return e.WithField(field, e.Message)
}

// checkName checks the name of an index or the ID of a document.
func checkName(field, name string, maxBytes int) error {
	switch {
	case name == "":
		return errInvalid(field, "it must not be empty")
	case len(name) > maxBytes:
		return errInvalid(field, "%.40q… has %d bytes, and the limit is %d", name, len(name), maxBytes)
	case !filter.IsText(name):
		return errInvalid(field, "%q must be UTF-8 without NUL characters", name)
	}
	return nil
}

func checkCount(field string, count, limit int) error {
	if count > limit {
		return errInvalid(field, "%d is over the limit of %d", count, limit)
	}
	return nil
}
