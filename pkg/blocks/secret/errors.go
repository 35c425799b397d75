package secret

import (
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// The error codes of the secrets API.
const (
	codeNotConfigured = "ERR_SECRET_STORES_NOT_CONFIGURED"
	codeNotFound      = "ERR_SECRET_STORE_NOT_FOUND"
	codePermission    = "ERR_PERMISSION_DENIED"
	codeGet           = "ERR_SECRET_GET"
)

// Clients compare the messages of these errors with those of Dapr. Do not change them.

func errNotConfigured() *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition, "secret store is not configured")
}

func errNotReady(store string, reason error) *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"secret store %s is declared but not ready: %w", store, reason)
}

func errNotFound(store string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusUnauthorized, codes.InvalidArgument, "failed finding secret store with key %s", store)
}

func errPermission(store, key string) *apierror.Error {
	return apierror.New(codePermission, http.StatusForbidden, codes.PermissionDenied,
		"access denied by policy to get %q from %q", key, store)
}

func errGet(store, key string, err error) *apierror.Error {
	return apierror.New(codeGet, http.StatusInternalServerError, codes.Internal,
		"failed getting secret with key %s from secret store %s: %w", key, store, err)
}

func errName(store, key string, rule error) *apierror.Error {
	return apierror.New(codeGet, http.StatusBadRequest, codes.InvalidArgument, "cannot get secret %q from secret store %s: %w", key, store, rule)
}

func errBulkGet(store string, err error) *apierror.Error {
	return apierror.New(codeGet, http.StatusInternalServerError, codes.Internal,
		"failed to get the secrets of secret store %s: %w", store, err)
}
