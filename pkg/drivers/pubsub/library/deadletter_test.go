package library

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azeventhubs"
	"github.com/Azure/go-amqp"
	"github.com/apache/pulsar-client-go/pulsar"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// failing wraps its error as the library's drivers do.
type failing struct {
	contrib.PubSub
	err error
}

func (f failing) Publish(context.Context, *contrib.PublishRequest) error {
	return contrib.NewRetriableError(fmt.Errorf("publish: %w", f.err))
}

func TestOnlyTheSizeOfADeadLetterIsFinal(t *testing.T) {
	for name, tt := range map[string]struct {
		broker Description
		size   int
		err    error
		final  bool
	}{
		"Event Hubs":         {EventHubs, 1, azeventhubs.ErrEventDataTooLarge, true},
		"Pulsar":             {Pulsar, 1, pulsar.ErrMessageTooLarge, true},
		"Solace":             {Solace, 1, &amqp.Error{Condition: amqp.ErrCondMessageSizeExceeded}, true},
		"a forbidden topic":  {Solace, 1, &amqp.Error{Condition: amqp.ErrCondUnauthorizedAccess}, false},
		"above SNS's limit":  {SNSSQS, 256<<10 + 1, errors.New("invalid parameter"), true},
		"within SNS's limit": {SNSSQS, 256 << 10, errors.New("invalid parameter"), false},
	} {
		d := &driver{PubSub: failing{err: tt.err}, behaviour: tt.broker.Behaviour(map[string]string{})}
		err := d.PublishDeadLetter(t.Context(), &contrib.PublishRequest{Data: make([]byte, tt.size)})
		require.ErrorContains(t, err, tt.err.Error(), name)
		require.Equal(t, tt.final, events.DropReasonOf(err) == events.DeadLetterRefused, name)
	}
}
