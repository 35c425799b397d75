package pubsubrule

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// This file has the rules for a subscription that reaches every replica of an app. The sidecar and "dapr lint"
// share them.

// BroadcastKey is the entry of a subscription's metadata that asks for a broadcast.
const BroadcastKey = "broadcast"

const rabbitMQ = "pubsub.rabbitmq"

// broadcastTypes are the brokers that can broadcast. The drivers' shared suite checks that each driver agrees.
var broadcastTypes = []string{"pubsub.in-memory", "pubsub.jetstream", "pubsub.kafka", rabbitMQ, "pubsub.redis"}

// ErrNoBroadcast says that a broker cannot broadcast.
var ErrNoBroadcast = errors.New("this broker does not support broadcast: use NATS JetStream, Redis, Kafka or RabbitMQ, " +
	"or remove broadcast and give the component a consumerID for each replica, such as {podName}")

// SupportsBroadcast reports whether the built-in driver of a component type can broadcast.
func SupportsBroadcast(typ string) bool {
	return slices.Contains(broadcastTypes, catalog.Canonical(typ))
}

// WantsBroadcast reports whether a subscription's metadata asks for a broadcast. It fails for a value that is not a boolean.
func WantsBroadcast(metadata map[string]string) (bool, error) {
	text := metadata[BroadcastKey]
	wanted, err := strconv.ParseBool(text)
	if err != nil && text != "" {
		return false, fmt.Errorf("%s is %.100q; write true or false", BroadcastKey, text)
	}
	return wanted, nil
}

// CheckBroadcast returns an error that names the first setting of a subscription that contradicts a broadcast.
func CheckBroadcast(spec *resource.SubscriptionSpec) error {
	const ownQueue = "each replica has a temporary queue of its own"
	hasTarget := func(r resource.Rule) bool { return len(TargetOf(r)) > 0 }
	switch {
	case spec.DeadLetterTopic != "":
		return contradiction("deadLetterTopic", "a replay could not reach the replica that has failed")
	case slices.ContainsFunc(spec.Routes.Rules, hasTarget):
		return contradiction("a rule for an actor or a workflow", "that target would get each event from every replica")
	case spec.Metadata["queueName"] != "":
		return contradiction("queueName", ownQueue)
	case spec.Metadata["queueType"] == "quorum":
		return contradiction("queueType quorum", ownQueue)
	case kitstrings.IsTruthy(spec.Metadata["singleActiveConsumer"]):
		return contradiction("singleActiveConsumer", ownQueue)
	}
	return nil
}

// CheckBroadcastComponent returns an error that names the first setting of a component that contradicts a broadcast.
func CheckBroadcastComponent(typ string, settings map[string]string) error {
	switch {
	case catalog.Canonical(typ) != rabbitMQ:
	case strings.EqualFold(valueOf(settings, "queueDeclareMode"), "passive"):
		return contradiction("the component's queueDeclareMode passive", "each replica must declare a queue of its own")
	case strings.EqualFold(valueOf(settings, "exchangeKind"), "x-consistent-hash"):
		return contradiction("the component's exchangeKind x-consistent-hash", "that gives each event to only one queue")
	}
	return nil
}

func contradiction(setting, reason string) error {
	return fmt.Errorf("%s cannot be combined with %s, because %s: remove one of them", BroadcastKey, setting, reason)
}

// IgnoredConsumerID is the warning for a subscription with a consumerID. It is a sentence without its subject.
const IgnoredConsumerID = `has a consumerID in its metadata, which has no effect on any built-in broker: ` +
	`move it to the component, or replace it with broadcast: "true" to reach every replica`

// HasConsumerID reports whether a subscription's metadata has a consumerID, with which users try to get a broadcast.
func HasConsumerID(metadata map[string]string) bool { return valueOf(metadata, "consumerID") != "" }

// valueOf returns the entry with the name in any case, or "".
func valueOf(entries map[string]string, name string) string {
	for given, value := range entries {
		if strings.EqualFold(given, name) {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
