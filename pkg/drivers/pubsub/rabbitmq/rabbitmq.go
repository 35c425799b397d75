// Package rabbitmq has the drivers of pubsub.rabbitmq and bindings.rabbitmq.
//
// The drivers of the component library report an event as published if the connection is lost
// before the server has it. These wait until the server has stored the event. The library's drivers
// also can only put a failed event back at the head of its queue, from where it arrives again at once.
package rabbitmq

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	library "github.com/dapr/components-contrib/pubsub/rabbitmq"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pull"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

type driver struct {
	settings
	log logger.Logger
	// The server stops reading from connections that publish when it is short of memory, and it must still get
	// acknowledgments then. So subscriptions have a connection apart.
	publishing, receiving *pool
	// reconnectAt is when subscriptions may connect again. It is nil until they have lost their connection.
	reconnectAt atomic.Pointer[time.Time]
	mover       mover
	renewer     *renewer
	// resending is held while events are sent again after the server has refused one of them.
	resending sync.Mutex
	// unrouted has, as keys, the topics whose unroutedQueue this driver has declared.
	unrouted sync.Map

	mu     sync.Mutex
	outlet *outlet
	topics map[string]bool // those that were declared since the outlet was opened
}

// New returns the driver of pubsub.rabbitmq.
func New(l logger.Logger) contrib.PubSub { return &driver{log: l} }

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) (err error) {
	d.settings, err = readSettings(m.Properties, broker.HasTemporaryConsumer(ctx))
	if err != nil {
		return err
	}
	d.warnOfIgnored("the component", d.ignored)
	server, err := d.server()
	if err != nil {
		return err
	}
	d.publishing = newPool(server)
	d.receiving = newPool(server)
	d.mover.pool = d.publishing
	d.renewer = newRenewer(&d.mover, d.log)
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.openOutlet(ctx)
}

// Behaviour implements broker.Declarer.
func (d *driver) Behaviour() broker.Behaviour {
	b := broker.Behaviour{Redelivery: broker.Counted, KeepsOrder: true, Parallel: d.PrefetchCount, CheckTopic: d.checkTopic}
	b.CheckMetadata = func(metadata map[string]string) error {
		_, err := pack(metadata)
		return err
	}
	b.Broadcast = func(req contrib.SubscribeRequest) broker.Tail { return &tail{driver: d, req: req} }
	// By default, a queue can still be one that Dapr or an earlier release has declared, which ends without a consumer.
	keepsQueues := d.permanenceChosen || d.QueueDeclareMode == passiveMode
	b.Durable = keepsQueues && !d.AutoAck
	if !d.RequeueInFailure {
		// The sidecar makes the declared retries. So the event is rejected from its own queue, to which
		// the dead-letter exchange and the server's policies belong.
		b.Redelivery = broker.Uncounted
	}
	if d.PrefetchCount > 0 {
		b.Window = d.PrefetchCount
		b.WindowGrows = !d.prefetchChosen
		b.WindowReason = fmt.Sprintf("at least %d events fail, are slow or wait for an earlier one, which is the limit prefetchCount", d.PrefetchCount)
	}
	if d.PrefetchCount > 0 && d.prefetchChosen {
		b.ParallelSetting = "prefetchCount"
	}
	if cmp.Or(d.ConcurrencyMode, d.Concurrency) == contrib.Single {
		b.Parallel = 1
		b.ParallelSetting = contrib.ConcurrencyKey
	}
	return b
}

// Features implements contrib.PubSub.
func (*driver) Features() []contrib.Feature { return []contrib.Feature{contrib.FeatureMessageTTL} }

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() metadata.MetadataMap {
	names := settingNames(library.NewRabbitMQ(d.log))
	names["exchangeDeclareMode"] = metadata.MetadataField{Type: "string"}
	names["queueDeclareMode"] = metadata.MetadataField{Type: "string"}
	return names
}

func settingNames(libraryDriver any) metadata.MetadataMap {
	return libraryDriver.(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}

// Subscribe passes the events of a topic to the handler, one at a time, until ctx ends. The block uses Receive instead.
func (d *driver) Subscribe(ctx context.Context, req contrib.SubscribeRequest, handler contrib.Handler) error {
	return pull.Subscribe(ctx, d, req, handler, d.log, errClosed)
}

// Close closes all connections.
func (d *driver) Close() error {
	d.receiving.close()
	d.publishing.close()
	return nil
}
