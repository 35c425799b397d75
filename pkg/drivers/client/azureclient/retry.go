package azureclient

import (
	"context"
	"net/http"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

// This file finds the attempts of a write that Azure's clients repeat although they may have taken effect.

// WatchRetries returns a context in which a client retries as it does by default, and the record of its attempts. retries
// is policy.RetryOptions.MaxRetries, which the context overrides. A silent server ends an attempt.
func WatchRetries(ctx context.Context, retries int32) (context.Context, *driver.UnconfirmedWrite) {
	w := new(driver.UnconfirmedWrite)
	return policy.WithRetryOptions(watchhttp.Context(ctx), policy.RetryOptions{MaxRetries: retries, ShouldRetry: func(response *http.Response, err error) bool {
		lost := IsLost(response, err)
		if lost {
			w.Lost(err)
		}
		return lost || response.StatusCode == http.StatusTooManyRequests
	}}), w
}

// IsLost reports whether the result of a request does not say if the service has executed it.
func IsLost(response *http.Response, err error) bool {
	return err != nil || slices.Contains([]int{
		http.StatusRequestTimeout, http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}, response.StatusCode)
}
