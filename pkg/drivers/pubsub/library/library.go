// Package library runs the drivers of brokers that come from the component library. They say nothing about
// themselves, and some lose events with their own defaults. brokers.go has what their source and the rules of
// their vendors say.
package library

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// Description is what is known about a driver.
type Description struct {
	// Behaviour returns the behaviour with the settings of a component. It may change them.
	Behaviour func(settings map[string]string) broker.Behaviour
	// OwnDriver says that each subscription needs a driver of its own.
	OwnDriver bool
	// LosesFailed says that the driver removes an event from the broker if the handler returns an error, also
	// at the end of a subscription.
	LosesFailed bool
	// NoTTL says that the driver claims to support ttlInSeconds, but does not.
	NoTTL bool

	// sameInBatch names the metadata in which the entries of a bulk publish must be equal to share a batch.
	sameInBatch []string
	// refusesBatch reports whether the driver would refuse a whole batch for the entry. It may be nil.
	refusesBatch func(contrib.BulkMessageEntry) bool
	// newBatcher adds a bulk publish to an open driver that has none. It may be nil.
	newBatcher func(contrib.PubSub) batcher
	// afterInit corrects a driver that has just opened. It gets the context of Init, and may be nil.
	afterInit func(ctx context.Context, driver contrib.PubSub, settings map[string]string)
	// subscribe replaces the driver's Subscribe. It may be nil.
	subscribe func(context.Context, contrib.PubSub, contrib.SubscribeRequest, contrib.Handler) error
}

// Wrap returns the constructor of a driver that is a broker.Receiver and a broker.Declarer. It is a
// contrib.BulkPublisher if the library's driver is one, or if this package has batches for it.
func (d Description) Wrap(newDriver func(logger.Logger) contrib.PubSub) func(logger.Logger) contrib.PubSub {
	return func(l logger.Logger) contrib.PubSub {
		wrapper := &driver{description: d, newDriver: func() (contrib.PubSub, *driverreport.ReceiveLog) {
			log := driverreport.NewReceiveLog(l)
			return newDriver(log), log
		}}
		wrapper.PubSub, wrapper.log = wrapper.newDriver()
		if publisher, ok := wrapper.PubSub.(contrib.BulkPublisher); ok {
			return &bulkDriver{driver: wrapper, publisher: publisher}
		}
		if d.newBatcher != nil && isOfLibrary(wrapper.PubSub) {
			return &batcherDriver{driver: wrapper}
		}
		return wrapper
	}
}

type driver struct {
	contrib.PubSub
	description Description
	log         *driverreport.ReceiveLog // that of PubSub
	newDriver   func() (contrib.PubSub, *driverreport.ReceiveLog)
	metadata    contrib.Metadata
	behaviour   broker.Behaviour
	// subscribing lets one subscription begin at a time. Drivers change maps, and policies at the broker,
	// without a lock.
	subscribing sync.Mutex
}

const (
	// ackDelay is how long a driver may need to acknowledge an event over the network.
	ackDelay = time.Second
	// unsubscribeDelay is how long it needs to notice the end of a subscription.
	unsubscribeDelay = 200 * time.Millisecond
)

// Init implements contrib.PubSub.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) error {
	d.metadata = m
	d.metadata.Properties = broker.WithDefaults(m.Properties, nil)
	d.behaviour = d.description.Behaviour(d.metadata.Properties)
	return d.open(ctx, d.PubSub)
}

// initDriver gives a driver its own copy of the settings.
func initDriver(ctx context.Context, driver contrib.PubSub, m contrib.Metadata) (err error) {
	defer func() {
		if p := recover(); p != nil { // some drivers expect their log to end the process
			err = fmt.Errorf("the driver has failed; the log has the cause: %v", p)
		}
	}()
	m.Properties = maps.Clone(m.Properties)
	return driver.Init(ctx, m)
}

func (d *driver) open(ctx context.Context, driver contrib.PubSub) error {
	if err := initDriver(ctx, driver, d.metadata); err != nil {
		return err
	}
	if d.description.afterInit != nil {
		d.description.afterInit(ctx, driver, d.metadata.Properties)
	}
	return nil
}

// Behaviour implements broker.Declarer.
func (d *driver) Behaviour() broker.Behaviour { return d.behaviour }

// Features implements contrib.PubSub.
func (d *driver) Features() []contrib.Feature {
	return slices.DeleteFunc(slices.Clone(d.PubSub.Features()), func(f contrib.Feature) bool { return d.description.NoTTL && f == contrib.FeatureMessageTTL })
}

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() metadata.MetadataMap {
	return d.PubSub.(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}

// Publish implements contrib.PubSub.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	if d.description.NoTTL { // the event has its expiration
		without := *req
		without.Metadata = maps.Clone(req.Metadata)
		maps.DeleteFunc(without.Metadata, func(name, _ string) bool {
			return strings.EqualFold(name, metadata.TTLInSecondsMetadataKey) || strings.EqualFold(name, metadata.TTLMetadataKey)
		})
		req = &without
	}
	err := d.PubSub.Publish(ctx, req)
	if err != nil && saysTooLarge(err) {
		return errclass.Rejected.Mark(err)
	}
	return err
}

// Receive implements broker.Receiver.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, _ bool) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	subscriber := d.PubSub
	log := d.log
	closeOwn := func() {}
	if d.description.OwnDriver {
		subscriber, log = d.newDriver()
		closeOwn = func() { component.CloseFailed(subscriber) }
		if err := d.open(ctx, subscriber); err != nil {
			closeOwn()
			return nil, nil, err
		}
	}
	log.Follow(ctx, req.Topic)
	var returned atomic.Int64 // when a handler has last returned, in Unix nanoseconds
	events, unsubscribe, err := d.pull(ctx, subscriber, req, func() { returned.Store(time.Now().UnixNano()) })
	if err != nil {
		closeOwn()
		return nil, nil, err
	}
	return events, func() {
		time.Sleep(unsubscribeDelay) // for the handlers of the last events
		time.Sleep(ackDelay - time.Since(time.Unix(0, returned.Load())))
		unsubscribe()
		time.Sleep(unsubscribeDelay)
		closeOwn()
	}, nil
}

// pull subscribes, with batches if both the subscription and the driver have them. Each handler calls returned at its end.
func (d *driver) pull(ctx context.Context, subscriber contrib.PubSub, req contrib.SubscribeRequest, returned func()) (iter.Seq2[*broker.Delivery, error], func(), error) {
	d.subscribing.Lock()
	defer d.subscribing.Unlock()
	bulk, hasBatches := subscriber.(contrib.BulkSubscriber)
	if hasBatches && req.BulkSubscribeConfig.MaxMessagesCount > 0 {
		return broker.PullBatches(ctx, func(ctx context.Context, handler contrib.BulkHandler) error {
			return bulk.BulkSubscribe(ctx, req, func(ctx context.Context, m *contrib.BulkMessage) ([]contrib.BulkSubscribeResponseEntry, error) {
				defer returned()
				batch := &contrib.BulkMessage{Topic: req.Topic, Entries: slices.Clone(m.Entries)}
				for i, e := range m.Entries {
					batch.Entries[i].Metadata = withContextHeaders(e.Metadata)
				}
				results, err := handler(ctx, batch)
				d.keepAtBroker(err)
				return results, err
			})
		})
	}
	subscribe := subscriber.Subscribe
	if own := d.description.subscribe; own != nil && isOfLibrary(subscriber) {
		subscribe = func(ctx context.Context, req contrib.SubscribeRequest, handler contrib.Handler) error {
			return own(ctx, subscriber, req, handler)
		}
	}
	return broker.Pull(ctx, func(ctx context.Context, handler contrib.Handler) error {
		return subscribe(ctx, req, func(ctx context.Context, m *contrib.NewMessage) error {
			defer returned()
			message := *m
			message.Topic = req.Topic // some drivers have an internal name here
			message.Metadata = withContextHeaders(m.Metadata)
			err := handler(ctx, &message)
			d.keepAtBroker(err)
			return err
		})
	})
}

// withContextHeaders returns a copy of a message's metadata that has the trace context also without the driver's prefix.
func withContextHeaders(given map[string]string) map[string]string {
	all := broker.WithDefaults(given, nil)
	for _, name := range envelope.ContextHeaders {
		if value := given["metadata."+name]; value != "" {
			all[name] = value
		}
	}
	return all
}

// keepAtBroker does not return if the driver would lose the events of a handler with this result.
func (d *driver) keepAtBroker(err error) {
	if err != nil && !errors.Is(err, broker.ErrPostponed) && d.description.LosesFailed {
		// Any result would remove the event. So the driver's reader ends here, and the next one gets the event.
		runtime.Goexit()
	}
}
