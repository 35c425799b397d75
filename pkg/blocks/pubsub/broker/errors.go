package broker

import (
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// Forbidden returns ERR_PUBSUB_FORBIDDEN, for a topic that the component's scopes do not allow the app to use. The
// message and the details must match Dapr's, because clients compare them.
func (br *Broker) Forbidden(topic string) *apierror.Error {
	e := apierror.New("ERR_PUBSUB_FORBIDDEN", http.StatusForbidden, codes.PermissionDenied, "topic %s is not allowed for app id %s", topic, br.AppID)
	return WithDetails(br.Name, "DAPR_PUBSUB_FORBIDDEN", map[string]string{"appID": br.AppID, "topic": topic, "error": Truncated(e)}, e)
}

// WithDetails adds a reason code, its metadata and the pub/sub component's name to an API error.
func WithDetails(pubsub, reason string, metadata map[string]string, e *apierror.Error) *apierror.Error {
	return e.WithReason(reason, metadata).WithResource("pubsub", pubsub, "", Truncated(e))
}

// Truncated returns the first 500 characters of an error's text, for use in the details of an API error. gRPC sends
// those details in a header, and many clients accept only 8 KiB of headers.
func Truncated(err error) string { return fmt.Sprintf("%.500s", err) }
