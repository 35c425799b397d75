package pubsub

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

// ignoredWarnings are the last warnings about ignored subscriptions, so that a reload does not repeat them.
type ignoredWarnings struct {
	mu   sync.Mutex
	last map[string]bool
	// brokers has the names of the pub/sub components in the settings. The open components would not do, because
	// components open after Apply.
	brokers map[string]bool
	// ofStreams limits the warning about streaming subscriptions, which an app may open again and again.
	ofStreams sync.Once
	// invalid describes the mistakes in the app's list, and overridden the subscriptions that lose to another for their topic.
	invalid, overridden []symptom.Symptom
}

func (w *ignoredWarnings) setInvalid(invalid []symptom.Symptom) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.invalid = invalid
}

func (w *ignoredWarnings) setBrokers(set *resource.Settings) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.brokers = make(map[string]bool)
	for _, c := range resource.Select[*resource.Component](set.Resources) {
		w.brokers[c.Name()] = strings.HasPrefix(strings.ToLower(c.Spec.Type), "pubsub.")
	}
}

// warnIgnored logs one warning for each subscription that gets no events. A subscription with targets but without scopes
// also gets a warning, because each app would deliver the same event to the target. So does metadata that has no effect.
func (b *Block) warnIgnored() {
	b.ignored.mu.Lock()
	defer b.ignored.mu.Unlock()
	all, effective := b.subscriptions.Candidates()
	used := make(map[broker.TopicName]*subscription.Subscription, len(effective))
	for _, s := range effective {
		used[s.TopicName()] = s
	}
	current := make(map[string]bool)
	b.ignored.overridden = nil
	for _, s := range all {
		var problem string
		ctx := context.Background()
		switch reason := b.whyIgnored(s, used[s.TopicName()], b.ignored.brokers[s.PubsubName]); {
		case reason != "":
			problem = "gets no events, because " + reason
			if !s.Unscoped && s != used[s.TopicName()] {
				b.ignored.overridden = append(b.ignored.overridden, idleSymptom(s.Topic, s.PubsubName+" ("+s.Label()+")", reason))
			}
			if !s.Unscoped && used[s.TopicName()] == s {
				ctx = diagnostics.Outage("subscriptions to " + s.Topic)
			}
		case s.Unscoped && s.HasTargets():
			problem = "has no scopes, so each app that loads it delivers every event to the target: add scopes with the one app that should"
		case s.Broadcast && !used[s.TopicName()].Broadcast:
			problem = fmt.Sprintf("does not reach every replica, because another one counts (%s): add broadcast to that one", used[s.TopicName()].Label())
		case pubsubrule.HasConsumerID(s.Metadata):
			problem = pubsubrule.IgnoredConsumerID
		default:
			continue
		}
		text := fmt.Sprintf("the subscription to topic %.300s through pubsub=%.300s (%s) %s", s.Topic, s.PubsubName, s.Label(), problem)
		if !b.ignored.last[text] && !current[text] {
			b.log.WarnContext(ctx, text)
		}
		current[text] = true
	}
	b.ignored.last = current
}

// warnOfStream logs the first streaming subscription whose metadata has a consumerID.
func (b *Block) warnOfStream(s *subscription.Subscription) {
	if pubsubrule.HasConsumerID(s.Metadata) {
		b.ignored.ofStreams.Do(func() {
			b.log.Warn("a streaming subscription "+pubsubrule.IgnoredConsumerID, "component", s.PubsubName, "topic", s.Topic)
		})
	}
}

// whyIgnored says why s gets no events and what to do, or returns "". used is the subscription that counts for the topic.
func (b *Block) whyIgnored(s, used *subscription.Subscription, hasBroker bool) string {
	switch {
	case b.o.App == nil && s.HasTargets() && !s.OnlyTargets():
		return "the app has no port, which the paths among its routes need: set --app-port (appPort in a run file), or remove them"
	case b.o.App == nil && !s.HasTargets():
		return "the app has no port: set --app-port (appPort in a run file), or give the Subscription scopes if it is for another app"
	case !hasBroker:
		reason := ""
		if b.o.WhyAbsent != nil {
			reason = b.o.WhyAbsent(s.PubsubName)
		}
		return fmt.Sprintf("the app has no pub/sub component %.300s: %s", s.PubsubName, cmp.Or(reason, "add one with this name to its resources, or correct pubsubname"))
	case used != s && !s.RoutesLike(used):
		return fmt.Sprintf("a topic has only one subscription, and another one counts (%s): merge them with routes.rules, or use a second component with its own consumerID", used.Label())
	}
	return ""
}

// idleSubscriptions returns a symptom for each subscription that cannot get events. A subscription without scopes is
// left out, because it may be meant for other apps.
func (b *Block) idleSubscriptions(ctx context.Context) (found []symptom.Symptom) {
	b.askBrokerless(ctx)
	for _, s := range b.subscriptions.Effective() {
		if s.Unscoped || s.Internal {
			continue
		}
		if reason := b.whyIdle(s); reason != "" {
			found = append(found, idleSymptom(s.Topic, s.PubsubName, reason))
		}
	}
	b.ignored.mu.Lock()
	defer b.ignored.mu.Unlock()
	return slices.Concat(found, b.ignored.invalid, b.ignored.overridden)
}

func idleSymptom(topic, pubsub, reason string) symptom.Symptom {
	return diagnostics.Setting("the subscription to "+cmp.Or(topic, `""`)+" through "+cmp.Or(pubsub, `""`), "%s", reason)
}

// whyIdle says which setting keeps a subscription from getting events, or returns "".
func (b *Block) whyIdle(s *subscription.Subscription) string {
	b.ignored.mu.Lock()
	hasBroker := b.ignored.brokers[s.PubsubName]
	reason := b.whyIgnored(s, s, hasBroker)
	b.ignored.mu.Unlock()
	if reason == "" && hasBroker {
		if open, err := b.brokers.Get(s.PubsubName); err == nil {
			reason = subscription.Refusal(open.Component, s)
			open.Release()
		}
	}
	return reason
}
