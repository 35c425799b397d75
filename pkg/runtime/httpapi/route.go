// Package httpapi serves the HTTP API: it finds the route of a request, runs
// the middleware and writes errors.
package httpapi

import (
	"net/http"

	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
)

// HandlerFunc handles one API call. It either writes the response or returns an
// error, which the server writes, logs and counts.
type HandlerFunc func(w http.ResponseWriter, r *http.Request) error

// Route is one operation of the HTTP API.
type Route struct {
	// Methods are the HTTP methods; empty means any.
	Methods []string
	// Path is the pattern, such as "/v1.0/state/{store}/{key}". "{name}" is one
	// segment, "{name...}" the rest of the path. Read them with Param.
	Path string
	// Group and Version name the operation in the Configuration's API allow and
	// deny lists, such as "state" and "v1".
	Group   string
	Version string
	// ErrorCategory is the category of the route's errors in
	// dapr_error_code_total. The default is Group.
	ErrorCategory string
	// MetricSegments is the number of path segments in the path label of
	// metrics; 0 means all. It keeps state keys and secret names out of the
	// labels.
	MetricSegments int
	// MetricID is the position of a segment that the path label shows as "{id}", such as 2 for the second segment. 0
	// means none.
	MetricID int
	// MetricTail is appended to the segments of the path label, such as "/{instanceId}/pause".
	MetricTail string
	// Name replaces the URL in the log of API calls if URLs are obfuscated,
	// such as "GetState".
	Name string
	// Handler handles the route's requests.
	Handler HandlerFunc
	// AlwaysAllowed exempts the route from allow and deny lists and from the API
	// token (health checks).
	AlwaysAllowed bool
	// NeedsToken requires the API token even if AlwaysAllowed is set.
	NeedsToken bool
	// Public also serves the route on the public port, without authentication.
	Public bool
	// YieldsToApp leaves a request that names an app in a header to the fallback,
	// because the path may be one of that app.
	YieldsToApp bool
	// UnlimitedBody exempts the request body from the server's limit, also for middleware. The handler has a limit of
	// its own.
	UnlimitedBody bool
	// ForwardsQuery says that the handler passes the query on to an app unchanged, as service invocation always does.
	// For other routes, the server refuses a query that it cannot decode.
	ForwardsQuery bool
	// Untraced disables spans for the route. It is for routes that tools poll.
	Untraced bool
	// Extends names another version of the group whose data this route can also access. A rule that denies that
	// version denies this route too. It is empty for Dapr's own operations.
	Extends string
}

// Operation returns what the allow and deny lists know about the route.
func (r *Route) Operation() apifilter.Operation {
	return apifilter.Operation{Protocol: apifilter.HTTP, Group: r.Group, Version: r.Version, Path: r.Path, Extends: r.Extends}
}
