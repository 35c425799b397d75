package library

import (
	"context"
	"runtime"
	"strconv"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/azure/eventhubs"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// NewEventHubs returns the driver of bindings.azure.eventhubs. If its settings ask for ordered
// delivery with unlimited retries, it also keeps an event that the app has not processed when the
// sidecar stops. The library's driver moves the checkpoint past that event.
func NewEventHubs(l logger.Logger) bindings.InputOutputBinding {
	return &eventHubs{InputOutputBinding: eventhubs.NewAzureEventHubs(l)}
}

type eventHubs struct {
	bindings.InputOutputBinding
	persistent bool
}

// Init implements binding.Driver.
func (h *eventHubs) Init(ctx context.Context, m bindings.Metadata) error {
	order, _ := m.GetProperty("enableInOrderMessageDelivery")
	retries, _ := m.GetProperty("backOffMaxRetries")
	ordered, _ := strconv.ParseBool(order)
	h.persistent = ordered && retries == "-1"
	return h.InputOutputBinding.Init(ctx, m)
}

// Read implements bindings.InputBinding.
func (h *eventHubs) Read(ctx context.Context, handler bindings.Handler) error {
	if !h.persistent {
		return h.InputOutputBinding.Read(ctx, handler)
	}
	return h.InputOutputBinding.Read(ctx, func(ctx context.Context, event *bindings.ReadResponse) ([]byte, error) {
		err := resiliency.Do(ctx, resiliency.Persistent, func(ctx context.Context) error {
			_, err := handler(ctx, event)
			return err
		})
		if err != nil {
			// The driver writes the checkpoint whatever this function returns. The goroutine
			// reads one partition, and closes its link in a deferred call.
			runtime.Goexit()
		}
		return nil, nil
	})
}

// GetComponentMetadata returns the names of the settings.
func (h *eventHubs) GetComponentMetadata() metadata.MetadataMap {
	return settings(h.InputOutputBinding)
}
