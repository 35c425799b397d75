package library

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/azure/eventhubs"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	"github.com/dapr/kit/retry"
	kitstrings "github.com/dapr/kit/strings"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// NewEventHubs returns the driver of bindings.azure.eventhubs. Unless its settings say otherwise, it
// repeats an event until the app has processed it, and keeps it when the sidecar stops. The library's
// driver moves the checkpoint past that event.
func NewEventHubs(l logger.Logger) bindings.InputOutputBinding {
	return &eventHubs{InputOutputBinding: watch(l, eventhubs.NewAzureEventHubs), log: l, blocked: rate.Sometimes{Interval: time.Minute}}
}

type eventHubs struct {
	bindings.InputOutputBinding
	log     logger.Logger
	blocked rate.Sometimes
	ordered bool // otherwise the checkpoint does not wait for the app
	retries retry.Config
}

// Init implements binding.Driver.
func (h *eventHubs) Init(ctx context.Context, m bindings.Metadata) error {
	const order = "enableInOrderMessageDelivery"
	m.Properties = broker.WithDefaults(m.Properties, map[string]string{order: "true"})
	if h.ordered = kitstrings.IsTruthy(broker.Setting(m.Properties, order)); h.ordered {
		h.retries = retry.DefaultConfig()
		h.retries.MaxElapsedTime = 0
		if err := retry.DecodeConfigWithPrefix(&h.retries, m.Properties, "backOff"); err != nil {
			return fmt.Errorf("metadata that begins with backOff: %w", err)
		}
		broker.Replace(m.Properties, "backOffMaxRetries", "0") // Read repeats events itself
	}
	return h.InputOutputBinding.Init(ctx, m)
}

// Read implements bindings.InputBinding.
func (h *eventHubs) Read(ctx context.Context, handler bindings.Handler) error {
	if !h.ordered {
		return h.InputOutputBinding.Read(ctx, func(eventCtx context.Context, event *bindings.ReadResponse) ([]byte, error) {
			response, err := handler(eventCtx, event)
			if err != nil {
				events.ReportDrop(ctx, err)
			}
			return response, err
		})
	}
	reading := ctx
	return h.InputOutputBinding.Read(ctx, func(ctx context.Context, event *bindings.ReadResponse) ([]byte, error) {
		err := retry.NotifyRecover(func() error {
			_, err := handler(ctx, event)
			h.blockedBy(ctx, err)
			return err
		}, h.retries.NewBackOffWithContext(ctx), func(error, time.Duration) {}, func() {})
		if err != nil && ctx.Err() != nil {
			// The driver writes the checkpoint whatever this function returns. The goroutine
			// reads one partition, and closes its link in a deferred call.
			runtime.Goexit()
		}
		if err != nil {
			events.ReportDrop(reading, err)
		}
		return nil, err
	})
}

func (h *eventHubs) blockedBy(ctx context.Context, failure error) {
	if failure != nil && ctx.Err() == nil && h.retries.MaxRetries != 0 {
		h.blocked.Do(func() {
			h.log.Warnf("the topic is blocked: an event fails, and Event Hubs has one position for each partition, so the later events of its partition wait: %v", failure)
		})
	}
}

// ContentTypeOf returns the content type that a call gives its event.
func (*eventHubs) ContentTypeOf(req *bindings.InvokeRequest) string {
	return req.Metadata["contentType"]
}

// GetComponentMetadata returns the names of the settings.
func (h *eventHubs) GetComponentMetadata() metadata.MetadataMap {
	return settings(h.InputOutputBinding)
}
