package join

import (
	"context"
	"errors"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// ErrNoRoute is the error of a call for which a session's app has no handler. The block sends the same to the pod's
// app, and calls SessionOf.WarnNoRoute. The app of a holder never has this error, because there is no other.
var ErrNoRoute = errors.New("the local app of a session has no route")

// LacksRoute reports whether ctx sends a call to a session, and the HTTP status says that its app has no handler.
// A server that responds to GET on every path, such as for files, refuses a POST with 405.
func LacksRoute(ctx context.Context, status int) bool {
	return SessionOf(ctx) != nil && (status == http.StatusNotFound || status == http.StatusMethodNotAllowed)
}

// MayLackRoute reports whether ctx sends a call to a session, and its gRPC app has responded with an error without a
// code. Some SDKs respond like this if they have no handler, so only the app's list of its handlers can tell.
func MayLackRoute(ctx context.Context, err error) bool {
	return SessionOf(ctx) != nil && app.Answered(err) && status.Code(err) == codes.Unknown
}
