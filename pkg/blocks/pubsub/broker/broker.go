// Package broker wraps the driver of one pub/sub component. A Broker knows how its driver behaves and which topics the
// app may use, and publishes with the component's policies. The interfaces for drivers are declared here, and package
// pubsub exports them.
package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// Broker is an open pub/sub component.
type Broker struct {
	contrib.PubSub
	Name, Type    string
	PublishTarget *outbound.Target  // applies the outbound resiliency policies to publishes
	AppTarget     *outbound.Target  // applies the inbound resiliency policies to deliveries to the app
	Secrets       *secrettext.Hider // redacts the component's secrets from errors that bypass the two targets
	features      []contrib.Feature
	Scopes        Scopes
	AppID         string
	// ConsumerID names the app's consumer group at the broker. It is the setting consumerID, or else the app ID.
	ConsumerID string
	// Prefix is put before the name of each topic at the broker. With the namespace "shop", the app's topic "orders" can
	// be "shoporders" there.
	Prefix string
	// Former has the topic prefix and consumer ID that earlier releases used, under which old events may still wait. It is
	// nil unless the component uses {namespace} and the app has no namespace.
	Former *FormerNames
	// internalTopics maps a name to its *InternalTopic, for the topics that the sidecar uses itself, such as for the
	// outbox.
	internalTopics sync.Map
	// Hooks lets "dapr test" inject faults and control the clock, and is nil outside a test.
	Hooks testhooks.Hooks
	// NATSURL is the component's setting natsURL, or "". "dapr test" recognizes its own broker by this URL.
	NATSURL string
	// VirtualTime says that "dapr test" has started this broker, so retries wait on the test's virtual clock.
	VirtualTime bool
	// broadcastConflict names the setting of the component that contradicts a broadcast subscription, or is nil.
	broadcastConflict error
	observe           Observer
	// room is nil unless the driver is a RoomMaker.
	room *roomGate
	Behaviour
}

// Observer gets the result of each message that the sidecar has tried to publish. start is when the first attempt
// began.
type Observer func(name TopicName, req *contrib.PublishRequest, start time.Time, err error)

// Options describes the sidecar that opens a broker. Only AppID and Log are required.
type Options struct {
	AppID, Namespace string
	// Rules are the user's resiliency policies, which apply to publishes and to deliveries to the app.
	Rules *resiliency.Rules
	// Hooks lets "dapr test" inject faults and control the clock, and is nil outside a test.
	Hooks testhooks.Hooks
	// AppStopped says that the app is not running, and that the sidecar was started only to inspect the app's data.
	AppStopped bool
	// ObeysContext says that the driver's methods can be trusted to return when their context is canceled.
	ObeysContext bool
	Observe      Observer
	Log          *slog.Logger
}

// Open initializes a new driver with the settings of the component. After an error, the driver is closed.
func Open(ctx context.Context, driver contrib.PubSub, spec component.Spec, o Options) (*Broker, error) {
	// The consumer ID defaults to the app ID, so that the instances of an app share the app's events.
	properties := WithDefaults(spec.Metadata, map[string]string{contrib.RuntimeConsumerIDKey: o.AppID})
	if spec.TemporaryConsumer {
		ctx = WithTemporaryConsumer(ctx)
	}
	if err := driver.Init(ctx, contrib.Metadata{Base: contribmetadata.Base{Name: spec.Name, Properties: properties}}); err != nil {
		component.CloseFailed(driver)
		return nil, fmt.Errorf("open pub/sub component %s: %w", spec.LogName(), err)
	}
	br := &Broker{
		PubSub: driver, Name: spec.Name, Type: spec.Type, PublishTarget: outbound.ToComponent(o.Rules, spec, o.ObeysContext, nil).WithDriver(driver),
		AppTarget: outbound.FromComponent(o.Rules, spec, nil), Secrets: spec.Hider(),
		features: driver.Features(), Scopes: newScopes(spec, o.AppID), ConsumerID: Setting(properties, contrib.RuntimeConsumerIDKey),
		AppID: o.AppID, Hooks: o.Hooks, observe: o.Observe, NATSURL: Setting(properties, "natsURL"),
		broadcastConflict: pubsubrule.CheckBroadcastComponent(spec.Type, properties),
	}
	if d, ok := driver.(Declarer); ok {
		br.Behaviour = d.Behaviour()
	}
	if br.Hooks != nil {
		br.chooseClock()
	}
	if _, ok := driver.(Ordered); ok {
		br.KeepsOrder = true
	}
	if br.Matches == nil && br.Has(contrib.FeatureSubscribeWildcards) {
		// The driver supports wildcards but supplies no matcher, so only equal names can be matched. Matches is set
		// anyway, because a non-nil Matches makes the sidecar take an event's topic from the message, and not from the
		// subscription.
		br.Matches = func(pattern, topic string) bool { return pattern == topic }
	}
	br.Prefix = Setting(properties, testapi.TopicPrefixSetting)
	if br.Prefix != "" && br.Hooks == nil && !o.AppStopped {
		o.Log.Warn(testapi.TopicPrefixSetting+` has no effect outside "dapr test": remove it`, "component", spec.LogName())
		br.Prefix = ""
	}
	if spec.Namespaced {
		br.addNamespace(spec, o)
	}
	if maker, ok := driver.(RoomMaker); ok {
		br.room = &roomGate{maker: maker, prefix: br.Prefix, topics: make(map[string]topicRoom)}
	}
	return br, nil
}

// ValidateTopic returns an error that states the naming rule, if the topic's name is invalid for this broker. Wildcards
// are valid only if subscribe is true.
func (br *Broker) ValidateTopic(topic string, subscribe bool) error {
	switch {
	case !utf8.ValidString(topic):
		return errors.New("a topic must be UTF-8 text")
	case br.CheckTopic == nil:
		return nil
	}
	return br.CheckTopic(br.Prefix+topic, subscribe)
}

// CheckBroadcast returns why the component cannot serve a subscription that reaches every replica, or nil.
func (br *Broker) CheckBroadcast() error {
	if br.Broadcast == nil {
		return pubsubrule.ErrNoBroadcast
	}
	return br.broadcastConflict
}

// DeclaredRetries returns the retry policy that the user's Resiliency resource sets for deliveries to the app, or nil.
func (br *Broker) DeclaredRetries() *resiliency.Policy {
	if p := br.AppTarget.Declared(); p != nil {
		return p.Retry
	}
	return nil
}

// Has reports whether the driver declares the feature.
func (br *Broker) Has(f contrib.Feature) bool { return slices.Contains(br.features, f) }

// IsSerial reports whether a subscription with the metadata may get no further event before it has acknowledged the last.
func (br *Broker) IsSerial(metadata map[string]string) bool {
	if br.Serial != nil {
		return br.Serial(metadata)
	}
	return br.Has(contrib.FeatureBulkSubscribeImmediate)
}

// Capabilities returns the driver's features for the metadata API.
func (br *Broker) Capabilities() []string {
	names := make([]string, 0, len(br.features))
	for _, f := range br.features {
		names = append(names, string(f))
	}
	return names
}

// TopicName identifies a topic among all brokers.
type TopicName struct{ PubSub, Topic string }
