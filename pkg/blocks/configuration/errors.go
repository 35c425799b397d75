package configuration

import (
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// The error codes of the configuration API.
const (
	codeNotConfigured = "ERR_CONFIGURATION_STORE_NOT_CONFIGURED"
	codeNotFound      = "ERR_CONFIGURATION_STORE_NOT_FOUND"
	codeGet           = "ERR_CONFIGURATION_GET"
	codeSubscribe     = "ERR_CONFIGURATION_SUBSCRIBE"
	codeMalformed     = "ERR_MALFORMED_REQUEST"
	codeNoApp         = "ERR_APP_CHANNEL_NIL"
)

// Clients compare the messages of these errors with those of Dapr. Do not change them.

func errNotConfigured() *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"configuration stores not configured").WithReason(codeNotConfigured, nil)
}

func errNotReady(store string, reason error) *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"configuration store %s is declared but not ready: %w", store, reason).WithReason(codeNotConfigured, nil)
}

func errNotFound(store string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusBadRequest, codes.InvalidArgument, "configuration store %s not found", store)
}

func errKeyRule(store, key string, rule error) *apierror.Error {
	return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument, "configuration store %s cannot take the key %.100q: %w", store, key, rule)
}

func errGet(store string, keys []string, err error) *apierror.Error {
	return apierror.New(codeGet, http.StatusInternalServerError, codes.Internal,
		"failed to get %s from Configuration store %s: %w", keys, store, err)
}

func errSubscribe(store string, keys []string, err error) *apierror.Error {
	return apierror.New(codeSubscribe, http.StatusInternalServerError, codes.InvalidArgument,
		"failed to subscribe %s from Configuration store %s: %w", keys, store, err)
}

func errNoApp() *apierror.Error {
	return apierror.New(codeNoApp, http.StatusInternalServerError, codes.Internal,
		"app channel is not initialized: start the sidecar with --app-port, because it calls the app with the changes")
}

func errTooMany() *apierror.Error {
	return apierror.New(codeSubscribe, http.StatusTooManyRequests, codes.ResourceExhausted,
		"there are %d subscriptions already: end one, or subscribe to several keys at once", maxSubscriptions)
}

func errSlow(store string) *apierror.Error {
	return apierror.New(codeSubscribe, http.StatusTooManyRequests, codes.ResourceExhausted,
		"the subscription to configuration store %s ended: the client has not read the changes of %d keys", store, maxWaiting)
}

func errEnding() *apierror.Error {
	return apierror.New(codeSubscribe, http.StatusServiceUnavailable, codes.Unavailable, "the sidecar is shutting down")
}

// unknownID is the message of a response that has no error code.
func unknownID(id string) string { return "subscription with id " + id + " does not exist" }
