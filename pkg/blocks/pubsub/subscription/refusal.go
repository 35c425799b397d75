package subscription

import (
	"cmp"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

// Refusal returns why the sidecar refuses to start the subscription, such as a topic that the component's scopes
// forbid. It returns "" if the subscription is acceptable.
func Refusal(br *broker.Broker, s *Subscription) string {
	if err := cmp.Or(CheckNames(br, s), CheckBroadcast(br, s)); err != nil {
		return err.Error()
	}
	switch {
	case !br.MayRead(s.Topic):
		return fmt.Sprintf("the component does not allow it for app id %s: see its subscriptionScopes, allowedTopics and protectedTopics", br.AppID)
	case s.DeadLetterTopic != "" && !br.Scopes.MayPublish(s.DeadLetterTopic):
		return fmt.Sprintf("the component does not allow app id %s to publish to the dead-letter topic %s", br.AppID, s.DeadLetterTopic)
	case s.OrderedBy != nil && !br.KeepsOrder:
		return fmt.Sprintf("this broker cannot keep events in order: remove %s from its metadata", OrderedByKey)
	case len(s.RouteTable) == 0:
		return "it has no route: write the path that receives the events"
	}
	return ""
}

// CheckBroadcast returns an error if the subscription asks for a broadcast that the broker or a setting rules out.
func CheckBroadcast(br *broker.Broker, s *Subscription) error {
	if !s.Broadcast {
		return nil
	}
	return cmp.Or(br.CheckBroadcast(), pubsubrule.CheckBroadcast(&s.SubscriptionSpec))
}

// CheckNames returns an error if the subscription's topic or dead-letter topic is not a valid name for the broker. It
// also fails if the metadata asks for a protection of the events that the driver would silently ignore.
func CheckNames(br *broker.Broker, s *Subscription) error {
	if err := catalog.CheckSubscription(br.Type, s.Metadata); err != nil {
		return err
	}
	if err := br.ValidateTopic(s.Topic, true); err != nil {
		return err
	}
	if s.DeadLetterTopic == "" {
		return nil
	}
	if err := br.ValidateTopic(s.DeadLetterTopic, false); err != nil {
		return fmt.Errorf("deadLetterTopic: %w", err)
	}
	return nil
}
