// Package subscription validates subscriptions, chooses which one applies if a topic has several, and finds the route
// of an event. The package does no I/O.
package subscription

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

// An app subscribes with a Subscription resource, in its response to the sidecar's query, or by opening a gRPC stream.
const (
	Declared     = runtimev1.PubsubSubscriptionType_DECLARATIVE
	Programmatic = runtimev1.PubsubSubscriptionType_PROGRAMMATIC
	Streaming    = runtimev1.PubsubSubscriptionType_STREAMING
)

// Subscription is a validated subscription with compiled routing rules. It never changes once it is in use, so
// goroutines share it without a lock.
type Subscription struct {
	resource.SubscriptionSpec
	Type       runtimev1.PubsubSubscriptionType
	RouteTable []Route
	// Source is the file and line of a declared subscription.
	Source string
	// Unscoped says that the Subscription resource has no scopes, and so applies to every app.
	Unscoped bool
	// Internal says that the sidecar subscribes for itself, such as for the outbox, and not for the app.
	Internal bool
	// Raw says that the messages of the topic are not CloudEvents.
	Raw bool
	// Broadcast says that every replica of the app gets each event.
	Broadcast bool
	// OrderedBy is the path of a field, such as data.orderId. Events with the same value in that field stay in order.
	// OrderedBy is nil if events can arrive in any order.
	OrderedBy []string
	Limits    pubsubrule.Limits
}

// OrderedByKey is the subscription metadata that names a field. Events with the same value in that field stay in order.
const OrderedByKey = "orderedBy"

// FieldError names an invalid field of a subscription, such as spec.metadata, and says what is wrong with it.
type FieldError struct{ Field, Message string }

// Error implements error.
func (e *FieldError) Error() string { return e.Field + ": " + e.Message }

// New validates a subscription's spec and compiles its routing rules. The error is a *FieldError.
func New(spec resource.SubscriptionSpec, typ runtimev1.PubsubSubscriptionType) (*Subscription, error) {
	if typ == Programmatic {
		spec.Metadata = unquoted(spec.Metadata)
	}
	s := &Subscription{SubscriptionSpec: spec, Type: typ}
	for i, rule := range spec.Routes.Rules {
		compiled, mistakes := pubsubrule.Compile(rule)
		if len(mistakes) > 0 {
			return nil, &FieldError{fmt.Sprintf("spec.routes.rules[%d].%s", i, mistakes[0].Field), mistakes[0].Message}
		}
		r := Route{Rule: compiled, MatchText: rule.Match, Path: rule.Path}
		if r.Target != nil {
			r.Path = r.Target.String()
		}
		s.RouteTable = append(s.RouteTable, r)
	}
	if spec.Routes.Default != "" {
		s.RouteTable = append(s.RouteTable, Route{Path: spec.Routes.Default})
	}
	for _, name := range []string{contribmetadata.RawPayloadKey, "isRawPayload"} {
		raw, err := contribmetadata.IsRawPayload(map[string]string{contribmetadata.RawPayloadKey: spec.Metadata[name]})
		if err != nil && spec.Metadata[name] != "" {
			return nil, &FieldError{"spec.metadata", fmt.Sprintf("%s is %q; write true or false", name, spec.Metadata[name])}
		}
		s.Raw = s.Raw || raw
	}
	if field := spec.Metadata[OrderedByKey]; field != "" {
		s.OrderedBy = strings.Split(field, ".")
		if slices.Contains(s.OrderedBy, "") {
			return nil, &FieldError{"spec.metadata", fmt.Sprintf("%s is %q; write a field of the event, such as subject or data.orderId", OrderedByKey, field)}
		}
	}
	var err error
	if s.Broadcast, err = pubsubrule.WantsBroadcast(spec.Metadata); err != nil {
		return nil, &FieldError{"spec.metadata", err.Error()}
	}
	if s.Limits, err = pubsubrule.ParseLimits(spec.Metadata); err != nil {
		return nil, &FieldError{"spec.metadata", err.Error()}
	}
	return s, nil
}

// unquoted returns a copy of the metadata without the quotes that the JavaScript SDK puts around each string. RabbitMQ's
// queueName keeps them, because they are in the name of the existing queue, which has the subscription's backlog.
func unquoted(metadata map[string]string) map[string]string {
	metadata = maps.Clone(metadata)
	for key, value := range metadata {
		var text string
		if key != "queueName" && strings.HasPrefix(value, `"`) && json.Unmarshal([]byte(value), &text) == nil {
			metadata[key] = text
		}
	}
	return metadata
}

// TopicName returns the subscribed topic with its component.
func (s *Subscription) TopicName() broker.TopicName {
	return broker.TopicName{PubSub: s.PubsubName, Topic: s.Topic}
}

// NeedsRestart reports whether a change from s to other requires a new subscription at the broker. Routes, limits and
// the dead-letter topic change in place.
func (s *Subscription) NeedsRestart(other *Subscription) bool {
	return !maps.Equal(s.brokerMetadata(), other.brokerMetadata()) || s.BulkSubscribe != other.BulkSubscribe
}

// brokerMetadata returns the subscription's metadata without the limits on concurrency and rate, which the sidecar
// enforces and the broker does not need.
func (s *Subscription) brokerMetadata() map[string]string {
	metadata := maps.Clone(s.Metadata)
	delete(metadata, pubsubrule.MaxConcurrentKey)
	delete(metadata, pubsubrule.RateKey)
	return metadata
}

// describe returns the subscription for the metadata API.
func (s *Subscription) describe() *runtimev1.PubsubSubscription {
	d := &runtimev1.PubsubSubscription{
		PubsubName: s.PubsubName, Topic: s.Topic, Metadata: s.Metadata, DeadLetterTopic: s.DeadLetterTopic, Type: s.Type,
		Rules: new(runtimev1.PubsubSubscriptionRules),
	}
	for _, r := range s.RouteTable {
		d.Rules.Rules = append(d.Rules.Rules, &runtimev1.PubsubSubscriptionRule{Match: r.MatchText, Path: r.Path})
	}
	return d
}

// Label identifies the subscription in messages, by where it is defined and by its routes.
func (s *Subscription) Label() string {
	var paths []string
	for _, r := range s.RouteTable {
		paths = append(paths, r.Path)
	}
	return fmt.Sprintf("%s, route %.300s", cmp.Or(s.Source, "listed by the app"), cmp.Or(strings.Join(paths, " or "), "missing"))
}
