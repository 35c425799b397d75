package library

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"math"
	"strconv"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azqueue"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/azure/storagequeues"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	queueHelperField     = unexported.Declare[storagequeues.QueueHelper]("helper", unexported.MadeBy(storagequeues.NewAzureStorageQueues))
	queueClientField     = unexported.Declare[*azqueue.QueueClient]("queueClient", unexported.Type[storagequeues.AzureQueueHelper]())
	queueDecodesField    = unexported.Declare[bool]("decodeBase64", unexported.Type[storagequeues.AzureQueueHelper]())
	queueVisibilityField = unexported.Declare[time.Duration]("visibilityTimeout", unexported.Type[storagequeues.AzureQueueHelper]())
)

// receiptTimeout limits a request that uses up a message's receipt. Nothing else cancels it, because only its response has
// the next receipt.
const receiptTimeout = 5 * time.Second

// errDeleted keeps the library's driver from deleting a handled message with an outdated receipt.
var errDeleted = errors.New("the message is deleted already")

func isDeleted(logged any) bool {
	err, _ := logged.(error)
	return errors.Is(err, errDeleted)
}

// NewStorageQueues returns the driver of bindings.azure.storagequeues. It keeps an event hidden while its handler runs,
// acknowledges the events that the app finishes while the sidecar stops, and pauses after an error of the server.
func NewStorageQueues(l logger.Logger) bindings.InputOutputBinding {
	driver := watch(pausing{l}, storagequeues.NewAzureStorageQueues)
	return &storageQueue{queue: queue{InputOutputBinding: driver}, hider: newHider(l), helper: *queueHelperField.Of(driver.InputOutputBinding)}
}

type storageQueue struct {
	queue
	*hider
	helper storagequeues.QueueHelper
	// timeoutChosen says that the user has set visibilityTimeout, which is then not extended.
	timeoutChosen bool
}

// Init gives messages the longest time to live that the driver can send, 68 years, unless the user has set one. The
// library's default deletes a message that waits for 10 minutes.
func (q *storageQueue) Init(ctx context.Context, m bindings.Metadata) error {
	if ttl, _ := m.GetProperty(metadata.TTLMetadataKey, metadata.TTLInSecondsMetadataKey); ttl == "" {
		properties := make(map[string]string)
		maps.Copy(properties, m.Properties)
		properties[metadata.TTLInSecondsMetadataKey] = strconv.Itoa(math.MaxInt32)
		m.Properties = properties
	}
	timeout, _ := m.GetProperty("visibilityTimeout")
	q.timeoutChosen = timeout != ""
	return q.queue.Init(ctx, m)
}

// Read implements bindings.InputBinding.
func (q *storageQueue) Read(ctx context.Context, handler bindings.Handler) error {
	if q.timeoutChosen {
		return q.queue.Read(ctx, handler)
	}
	return q.queue.Read(ctx, func(ctx context.Context, event *bindings.ReadResponse) ([]byte, error) {
		m := q.messageOf(event)
		firstReceipt := m.receipt
		stop := besideHandler(ctx, func(ctx context.Context) {
			q.keepHidden(ctx, m.timeout, func() error { return m.extend(ctx) })
		})
		response, err := handler(ctx, event)
		stop()
		if err != nil || m.receipt == firstReceipt {
			return response, err
		}
		return nil, cmp.Or(m.delete(ctx), errDeleted)
	})
}

// storageMessage is a message that a handler has. Each extension of its timeout replaces its receipt, and writes its text again.
type storageMessage struct {
	client            *azqueue.QueueClient
	id, receipt, text string
	timeout           time.Duration
}

func (q *storageQueue) messageOf(event *bindings.ReadResponse) *storageMessage {
	text := string(event.Data)
	if *queueDecodesField.Of(q.helper) {
		text = base64.StdEncoding.EncodeToString(event.Data)
	}
	return &storageMessage{
		client: *queueClientField.Of(q.helper), timeout: *queueVisibilityField.Of(q.helper),
		id: event.Metadata["messageID"], receipt: event.Metadata["popReceipt"], text: text,
	}
}

func (m *storageMessage) extend(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), receiptTimeout)
	defer cancel()
	options := &azqueue.UpdateMessageOptions{VisibilityTimeout: new(int32(m.timeout.Seconds()))}
	response, err := m.client.UpdateMessage(ctx, m.id, m.receipt, m.text, options)
	if response.PopReceipt != nil {
		m.receipt = *response.PopReceipt
	}
	return err
}

func (m *storageMessage) delete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), receiptTimeout)
	defer cancel()
	_, err := m.client.DeleteMessage(ctx, m.id, m.receipt, nil)
	return err
}
