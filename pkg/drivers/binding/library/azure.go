package library

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/azure/servicebusqueues"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/drivers/client/azureclient"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var serviceBusCredentialField = unexported.Declare[azcore.TokenCredential](azureclient.ServiceBusPath,
	unexported.MadeBy(servicebusqueues.NewAzureServiceBusQueues))

// NewServiceBusQueues returns the driver of bindings.azure.servicebusqueues. It also acknowledges
// the events that the app finishes while the sidecar stops.
func NewServiceBusQueues(l logger.Logger) bindings.InputOutputBinding {
	driver := watch(l, servicebusqueues.NewAzureServiceBusQueues)
	return &serviceBusQueue{queue{InputOutputBinding: driver}, driver.InputOutputBinding}
}

type serviceBusQueue struct {
	queue
	ofLibrary bindings.InputOutputBinding
}

// Init also lets the driver log in with the app's SPIFFE identity.
func (q *serviceBusQueue) Init(ctx context.Context, m bindings.Metadata) error {
	if err := q.queue.Init(ctx, m); err != nil {
		return err
	}
	azureclient.BindServiceBus(ctx, q.ofLibrary, serviceBusCredentialField)
	return nil
}

// ContentTypeOf returns the content type that a call gives its message.
func (*serviceBusQueue) ContentTypeOf(req *bindings.InvokeRequest) string {
	return req.Metadata["ContentType"]
}

// lastAcknowledgement is how long a driver has to acknowledge its last event.
const lastAcknowledgement = 2 * time.Second

// queue wraps a driver that cannot acknowledge an event after the context of Read has ended.
type queue struct {
	bindings.InputOutputBinding
	ending sync.Mutex // is held from the end of Read's context to the end of the driver's
}

// Read implements bindings.InputBinding.
func (q *queue) Read(ctx context.Context, handler bindings.Handler) error {
	reading, end := context.WithCancel(context.WithoutCancel(ctx))
	var events component.Events
	var late atomic.Bool
	context.AfterFunc(ctx, func() {
		q.ending.Lock()
		defer q.ending.Unlock()
		events.End()
		if late.Load() {
			time.Sleep(lastAcknowledgement)
		}
		end()
	})
	return q.InputOutputBinding.Read(reading, func(eventCtx context.Context, event *bindings.ReadResponse) (response []byte, err error) {
		err = events.Process(func() (err error) {
			if response, err = handler(eventCtx, event); err == nil && ctx.Err() != nil {
				late.Store(true)
			}
			return err
		})
		if err != nil && ctx.Err() != nil {
			<-reading.Done() // or the driver would take and fail one event after the other
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", driverreport.ErrEvent, err)
		}
		return response, nil
	})
}

// Close implements io.Closer.
func (q *queue) Close() error {
	q.ending.Lock()
	defer q.ending.Unlock()
	return q.InputOutputBinding.Close()
}

// GetComponentMetadata returns the names of the settings.
func (q *queue) GetComponentMetadata() metadata.MetadataMap { return settings(q.InputOutputBinding) }
