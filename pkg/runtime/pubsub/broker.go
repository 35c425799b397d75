package pubsub

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// broker is an open pub/sub component.
type broker struct {
	contrib.PubSub
	name string
	// connect opens another driver for the component. The settings replace those of the
	// component.
	connect  func(ctx context.Context, settings map[string]string) (contrib.PubSub, error)
	target   *outbound.Target // for publishing
	events   *outbound.Target // for the app
	features []contrib.Feature
	scopes   scopes
	// prefix is put before the names of topics.
	prefix string
	// parallel is the value of parallelSetting, or 0.
	parallel int
	// internal has an *internalTopic for the name of each topic that other blocks use.
	internal sync.Map
	behaviour
}

// behaviour says how a driver differs from others.
type behaviour struct {
	// redelivers says that the driver delivers an event again if it fails. The other drivers
	// lose such an event or deliver it only after a restart, so the sidecar tries again
	// itself.
	redelivers bool
	// volatile says that the broker does not store events. So an event can end with the retries
	// that the user has declared.
	volatile bool
	// ignoresKnownIDs says that the broker drops a CloudEvent if its topic had one with the same ID. So
	// those in a dead-letter topic get another ID, and the app can publish them to their first topic again.
	ignoresKnownIDs bool
	// ownDriver says that each subscription needs a driver of its own, because this driver keeps
	// taking events after a subscription has ended.
	ownDriver bool
	// oneByOne says that the driver delivers an event after the previous one is done, so that
	// waiting for more events is useless.
	oneByOne bool
	// defaults replace those of the driver.
	defaults map[string]string
	// parallelSetting is the setting that limits how many events of a topic the driver delivers at
	// the same time. It is empty if there is none.
	parallelSetting string
	// alwaysOrdered says that the driver is an Ordered, and that its Subscribe does not work.
	alwaysOrdered bool
	// inOrder are the settings with which the driver delivers one event after the other. Nil
	// means that there are none.
	inOrder map[string]string
}

// hasDeclaredRetries reports whether the user has said how often the app gets an event.
func (br *broker) hasDeclaredRetries() bool {
	p := br.events.Declared()
	return p != nil && p.Retry != nil
}

var oneAtATime = map[string]string{contrib.ConcurrencyKey: string(contrib.Single)}

var behaviours = map[string]behaviour{
	"pubsub.in-memory": {redelivers: true, volatile: true, oneByOne: true},
	"pubsub.jetstream": {redelivers: true, ignoresKnownIDs: true, ownDriver: true, oneByOne: true, inOrder: oneAtATime},
	"pubsub.kafka":     {oneByOne: true, inOrder: map[string]string{}}, // in each partition
	"pubsub.mqtt3":     {alwaysOrdered: true},
	"pubsub.rabbitmq": {
		defaults: map[string]string{
			"requeueInFailure": "true", // or events are lost when the sidecar ends
			"prefetchCount":    "100",  // or the app gets all waiting events at once
		},
		parallelSetting: "prefetchCount",
		inOrder:         oneAtATime,
		ownDriver:       true,
	},
	"pubsub.redis": {
		ownDriver: true,
		// The driver holds up to two queues of events. The last one must begin before the
		// processingTimeout has passed, or it arrives twice. After a crash, one queue of events
		// arrives in each interval.
		defaults:        map[string]string{"queueDepth": "20", "redeliverInterval": "5s", "concurrency": "10"},
		parallelSetting: "concurrency",
	},
}

func (b *Block) openBroker(ctx context.Context, spec component.Spec) (*broker, error) {
	known := behaviours[strings.ToLower(spec.Type)]
	properties := make(map[string]string, len(spec.Metadata)+2)
	maps.Copy(properties, spec.Metadata)
	setDefault := func(name, value string) {
		if given, _ := spec.Property(name); strings.TrimSpace(given) == "" {
			properties[name] = value
		}
	}
	setDefault(contrib.RuntimeConsumerIDKey, b.o.AppID) // the instances of an app share its events
	for name, value := range known.defaults {
		setDefault(name, value)
	}
	connect := func(ctx context.Context, settings map[string]string) (contrib.PubSub, error) {
		driver, err := Drivers.New(spec, component.DriverLog(b.log, spec))
		if err != nil {
			return nil, err
		}
		metadata := contrib.Metadata{Base: contribmetadata.Base{Name: spec.Name, Properties: maps.Clone(properties)}}
		for name, value := range settings {
			Replace(metadata.Properties, name, value)
		}
		if err := driver.Init(ctx, metadata); err != nil {
			component.CloseFailed(driver)
			return nil, fmt.Errorf("open pub/sub component %s: %w", spec.LogName(), err)
		}
		return driver, nil
	}
	driver, err := connect(ctx, nil)
	if err != nil {
		return nil, err
	}
	br := &broker{
		PubSub: driver, name: spec.Name, connect: connect, target: outbound.ToComponent(b.o.Rules, spec, Drivers.ObeysContext(spec), nil),
		events:   outbound.FromComponent(b.o.Rules, spec, nil),
		features: driver.Features(), scopes: newScopes(spec, b.o.AppID), behaviour: known,
	}
	if spec.Namespaced {
		br.prefix = b.o.Namespace
	}
	parallel, _ := contribmetadata.GetMetadataProperty(properties, known.parallelSetting)
	br.parallel, _ = strconv.Atoi(parallel) // the driver has checked it
	return br, nil
}

// subscribe subscribes to a topic until the context ends. Call end after that.
func (br *broker) subscribe(ctx context.Context, req contrib.SubscribeRequest, inOrder bool, handler contrib.Handler) (end func() error, err error) {
	var settings map[string]string
	if inOrder {
		settings = br.inOrder
	}
	if !br.ownDriver && len(settings) == 0 {
		return func() error { return nil }, br.Subscribe(ctx, req, handler)
	}
	driver, err := br.connect(ctx, settings)
	if err != nil {
		return nil, err
	}
	if err := driver.Subscribe(ctx, req, handler); err != nil {
		component.CloseFailed(driver)
		return nil, err
	}
	return driver.Close, nil
}

// Replace replaces a setting of a component, which accepts its name in any case.
func Replace(settings map[string]string, name, value string) {
	maps.DeleteFunc(settings, func(given, _ string) bool { return strings.EqualFold(given, name) })
	settings[name] = value
}

func (br *broker) has(f contrib.Feature) bool { return slices.Contains(br.features, f) }

func (br *broker) capabilities() []string {
	names := make([]string, 0, len(br.features))
	for _, f := range br.features {
		names = append(names, string(f))
	}
	return names
}
