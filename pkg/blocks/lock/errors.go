package lock

import (
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// The error codes of the lock API.
const (
	codeNotConfigured = "ERR_LOCK_STORE_NOT_CONFIGURED"
	codeNotFound      = "ERR_LOCK_STORE_NOT_FOUND"
	codeMalformed     = "ERR_MALFORMED_REQUEST"
	codeTryLock       = "ERR_TRY_LOCK"
	codeUnlock        = "ERR_UNLOCK"
)

// Clients compare the messages of these errors with those of Dapr. Do not change them.

func errNotConfigured() *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition, "lock store is not configured")
}

func errNotReady(store string, reason error) *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"lock store %s is declared but not ready: %w", store, reason)
}

func errNotFound(store string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusBadRequest, codes.InvalidArgument, "lock store %s not found", store)
}

func errMalformed(store, mistake string) *apierror.Error {
	return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument, "%s in lock store %s", mistake, store)
}

func errTryLock(err error) *apierror.Error {
	return apierror.New(codeTryLock, http.StatusInternalServerError, codes.Internal, "failed to try acquiring lock: %w", err)
}

func errUnlock(err error) *apierror.Error {
	return apierror.New(codeUnlock, http.StatusInternalServerError, codes.Internal, "failed to release lock: %w", err)
}
