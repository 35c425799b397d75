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

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

// Description is what is known about a driver.
type Description struct {
	// Behaviour returns the behaviour with the settings of a component. It may change them.
	Behaviour func(settings map[string]string) pubsub.Behaviour
	// OwnDriver says that each subscription needs a driver of its own.
	OwnDriver bool
	// LosesFailed says that the driver removes an event from the broker if the handler returns an error, also
	// at the end of a subscription.
	LosesFailed bool
	// NoTTL says that the driver claims to support ttlInSeconds, but does not.
	NoTTL bool
}

// Wrap returns the constructor of a driver that is a pubsub.Receiver and a pubsub.Declarer.
func (d Description) Wrap(newDriver func(logger.Logger) contrib.PubSub) func(logger.Logger) contrib.PubSub {
	return func(l logger.Logger) contrib.PubSub {
		return &driver{PubSub: newDriver(l), description: d, newDriver: func() contrib.PubSub { return newDriver(l) }}
	}
}

type driver struct {
	contrib.PubSub
	description Description
	newDriver   func() contrib.PubSub
	metadata    contrib.Metadata
	behaviour   pubsub.Behaviour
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
	d.metadata.Properties = pubsub.WithDefaults(m.Properties, nil)
	d.behaviour = d.description.Behaviour(d.metadata.Properties)
	return d.open(ctx, d.PubSub)
}

func (d *driver) open(ctx context.Context, driver contrib.PubSub) (err error) {
	defer func() {
		if p := recover(); p != nil { // some drivers expect their log to end the process
			err = fmt.Errorf("the driver has failed; the log has the cause: %v", p)
		}
	}()
	m := d.metadata
	m.Properties = maps.Clone(m.Properties)
	return driver.Init(ctx, m)
}

// Behaviour implements pubsub.Declarer.
func (d *driver) Behaviour() pubsub.Behaviour { return d.behaviour }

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
	return d.PubSub.Publish(ctx, req)
}

// Receive implements pubsub.Receiver.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, _ bool) (events iter.Seq2[*pubsub.Delivery, error], end func(), err error) {
	subscriber := d.PubSub
	closeOwn := func() {}
	if d.description.OwnDriver {
		subscriber = d.newDriver()
		closeOwn = func() { component.CloseFailed(subscriber) }
		if err := d.open(ctx, subscriber); err != nil {
			closeOwn()
			return nil, nil, err
		}
	}
	var returned atomic.Int64 // when a handler has last returned, in Unix nanoseconds
	events, unsubscribe, err := pubsub.Pull(ctx, func(ctx context.Context, handler contrib.Handler) error {
		d.subscribing.Lock()
		defer d.subscribing.Unlock()
		return subscriber.Subscribe(ctx, req, func(ctx context.Context, m *contrib.NewMessage) error {
			defer func() { returned.Store(time.Now().UnixNano()) }()
			return d.handle(ctx, req.Topic, m, handler)
		})
	})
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

func (d *driver) handle(ctx context.Context, topic string, m *contrib.NewMessage, handler contrib.Handler) error {
	message := *m
	message.Topic = topic // some drivers have an internal name here
	message.Metadata = pubsub.WithDefaults(m.Metadata, nil)
	for _, name := range pubsub.ContextHeaders {
		if value := m.Metadata["metadata."+name]; value != "" {
			message.Metadata[name] = value
		}
	}
	err := handler(ctx, &message)
	if err != nil && !errors.Is(err, pubsub.ErrPostponed) && d.description.LosesFailed {
		// Any result would remove the event. So the driver's reader ends here, and the next one gets the event.
		runtime.Goexit()
	}
	return err
}
