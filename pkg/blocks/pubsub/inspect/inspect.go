// Package inspect serves the CLI and the dashboard: it counts, shows and watches the events of a topic, and replays or
// discards dead letters.
package inspect

import (
	"net/http"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// Timeout is the timeout for a read-only request to the broker.
const Timeout = 50 * time.Second

// CannotInspect is the error message for a pub/sub driver that cannot list the events in its broker.
const CannotInspect = "this broker cannot show, replay or purge its events; the local broker, NATS JetStream and Redis can"

// Errorf returns an error of the inspection API with the HTTP status.
func Errorf(status int, format string, args ...any) *apierror.Error {
	return apierror.New("ERR_PUBSUB_INSPECT", status, codes.FailedPrecondition, format, args...)
}

// ParsePosition reads the parameter "after" of a request. An empty text is the position before all events.
func ParsePosition(text string) (p broker.Position, err error) {
	if err := p.UnmarshalText([]byte(text)); err != nil {
		return p, Errorf(http.StatusBadRequest, "after: %w", err)
	}
	return p, nil
}
