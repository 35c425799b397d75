package library

import (
	"context"
	"errors"
	"fmt"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azeventhubs"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"github.com/apache/pulsar-client-go/pulsar"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// PublishDeadLetter is Publish with a final error for a message that is too large.
func (d *driver) PublishDeadLetter(ctx context.Context, req *contrib.PublishRequest) error {
	switch err := d.Publish(ctx, req); {
	case err == nil:
		return nil
	case saysTooLarge(err):
		return events.Drop(events.DeadLetterRefused, err.Error())
	case d.behaviour.MaxSize != nil && len(req.Data) > d.behaviour.MaxSize(): // SNS and Google have no code for it
		return events.Drop(events.DeadLetterRefused, fmt.Sprintf("it has %d bytes, and the broker's limit is %d: %v", len(req.Data), d.behaviour.MaxSize(), err))
	default:
		return err
	}
}

func saysTooLarge(err error) bool {
	if refusal, ok := errors.AsType[*amqp.Error](err); ok {
		return refusal.Condition == amqp.ErrCondMessageSizeExceeded
	}
	return errors.Is(err, azservicebus.ErrMessageTooLarge) || errors.Is(err, azeventhubs.ErrEventDataTooLarge) || errors.Is(err, pulsar.ErrMessageTooLarge)
}
