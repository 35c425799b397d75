package crypto

import (
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// The error codes of the cryptography API.
const (
	codeNotConfigured = "ERR_CRYPTO_PROVIDERS_NOT_CONFIGURED"
	codeNotFound      = "ERR_CRYPTO_PROVIDER_NOT_FOUND"
	codeKey           = "ERR_CRYPTO_KEY"
	codeOperation     = "ERR_CRYPTO"
	codeBadRequest    = "ERR_BAD_REQUEST"
)

// Clients compare the messages of these errors with those of Dapr. Do not change them.

func errNotConfigured() *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.Internal, "crypto providers not configured")
}

func errNotFound(component string) *apierror.Error {
	if component == "" {
		return errBadRequest("missing component name")
	}
	return apierror.New(codeNotFound, http.StatusBadRequest, codes.InvalidArgument, "crypto provider %s not found", component)
}

func errOperation(err error) *apierror.Error {
	return apierror.New(codeOperation, http.StatusInternalServerError, codes.Internal, "failed to perform operation: %w", err)
}

func errNotReady(component string, reason error) *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.Internal,
		"crypto provider %s is declared but not ready: %w", component, reason)
}

func errKey(component, key string, err error) *apierror.Error {
	return apierror.New(codeKey, http.StatusInternalServerError, codes.Internal,
		"failed to get the key %s from crypto provider %s: %w", key, component, err)
}

func errBadRequest(format string, args ...any) *apierror.Error {
	return apierror.New(codeBadRequest, http.StatusBadRequest, codes.InvalidArgument, "invalid request: "+format, args...)
}
