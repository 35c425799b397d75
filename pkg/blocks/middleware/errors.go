package middleware

import (
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// errNotOpen is the response to requests that a middleware should see that is not open.
func errNotOpen(field string, h resource.Handler, reason error) *apierror.Error {
	return apierror.New("ERR_MIDDLEWARE_NOT_READY", http.StatusInternalServerError, codes.FailedPrecondition,
		"the Configuration's %s lists the middleware %s, which is not ready: %w", field, describe(h), reason)
}

func describe(h resource.Handler) string { return fmt.Sprintf("%s (%s)", h.Name, h.Type) }
