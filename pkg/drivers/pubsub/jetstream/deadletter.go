package jetstream

import (
	"context"
	"errors"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// PublishDeadLetter is Publish with a final error for a message above the server's max_payload or the stream's max_msg_size.
func (d *driver) PublishDeadLetter(ctx context.Context, req *contrib.PublishRequest) error {
	err := d.Publish(ctx, req)
	if isTooLarge(err) {
		return events.Drop(events.DeadLetterRefused, err.Error())
	}
	return err
}

func isTooLarge(err error) bool {
	refusal, _ := errors.AsType[*jetstream.APIError](err)
	exceedsStream := refusal != nil && refusal.ErrorCode == jetstream.JSErrCodeStreamMessageExceedsMaximum
	return exceedsStream || errors.Is(err, nats.ErrMaxPayload)
}
