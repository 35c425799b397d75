package library

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/components-contrib/pubsub/azure/servicebus/queues"
	"github.com/dapr/components-contrib/pubsub/azure/servicebus/topics"
	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/client/azureclient"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

// rule returns a check of topics: they must match allowed, and must not match forbidden, which may be empty.
func rule(allowed, forbidden, text string) func(string, bool) error {
	yes := regexp.MustCompile(allowed)
	no := regexp.MustCompile(cmp.Or(forbidden, `^$`))
	return func(topic string, _ bool) error {
		if !yes.MatchString(topic) || no.MatchString(topic) {
			return errors.New(text)
		}
		return nil
	}
}

func setDefaults(settings, defaults map[string]string) {
	all := broker.WithDefaults(settings, defaults)
	clear(settings)
	maps.Copy(settings, all)
}

// limited returns the behaviour of a driver that delivers no more events while the setting's number of them is running.
func limited(settings map[string]string, setting string, standard int) broker.Behaviour {
	n, err := strconv.Atoi(broker.Setting(settings, setting))
	if err != nil || n <= 0 {
		n = standard
	}
	return broker.Behaviour{Window: n, WindowReason: fmt.Sprintf("%d events fail or are slow, which is the limit %s; a deadLetterTopic avoids this", n, setting)}
}

// SNSSQS describes pubsub.aws.snssqs. All topics share one queue, which sends an event again after its visibility
// time-out. By default, the driver deletes an event at its tenth delivery.
var SNSSQS = Description{newBatcher: newSNSBatcher, afterInit: addReceipts, subscribe: subscribeSQS, Behaviour: func(settings map[string]string) broker.Behaviour {
	if broker.Setting(settings, "sqsDeadLettersQueueName") == "" {
		setDefaults(settings, map[string]string{"messageRetryLimit": "2147483647"})
	}
	var b broker.Behaviour
	if broker.Setting(settings, contrib.ConcurrencyKey) == string(contrib.Single) {
		b.Window = 1
		b.WindowReason = "an event is slow, and concurrencyMode is single"
	} else if broker.Setting(settings, "concurrencyLimit") != "" {
		b = limited(settings, "concurrencyLimit", 0)
	}
	b.Redelivery = broker.Uncounted
	b.MaxSize = func() int { return 256 << 10 }
	// The driver removes all other characters, and cuts the rest. It also removes dots, but they are too common to refuse them.
	b.Matches = func(a, b string) bool { return strings.ReplaceAll(a, ".", "") == strings.ReplaceAll(b, ".", "") }
	b.CheckTopic = rule(`^[\w.-]{1,80}$`, `^\.+$`, "a topic in SNS has at most 80 of the characters a-z, A-Z, 0-9, _, - and dot, and dots are left out")
	return b
}}

// EventHubs describes pubsub.azure.eventhubs. By default, the driver moves a partition's position before the app has
// an event. A topic becomes a part of the connection string.
var EventHubs = Description{LosesFailed: true, sameInBatch: []string{"partitionKey"}, Behaviour: func(settings map[string]string) broker.Behaviour {
	const inOrder = "enableInOrderMessageDelivery"
	setDefaults(settings, map[string]string{inOrder: "true"})
	b := broker.Behaviour{Matches: strings.EqualFold, CheckTopic: rule(`^[[:alnum:]][\w.-]{0,255}$`, `[_.-]$`,
		"a topic in Event Hubs has at most 256 of the characters a-z, A-Z, 0-9, _, - and dot, and begins and ends with a letter or digit")}
	if kitstrings.IsTruthy(broker.Setting(settings, inOrder)) {
		b.KeepsOrder = true
		b.Window = 1
		b.WindowReason = "an event fails or is slow, and Event Hubs has one position for each partition, so the later events of its partition wait; a deadLetterTopic avoids this"
	}
	return b
}}

// ServiceBus describes pubsub.azure.servicebus.topics and .queues. The broker sends a refused event again at once,
// and gives up after ten deliveries. So the sidecar keeps a failed event, and the driver renews its lock. A path
// can name a part of another topic.
var ServiceBus = Description{sameInBatch: []string{"SessionId", "PartitionKey"}, refusesBatch: hasInvalidTime, afterInit: bindServiceBus, Behaviour: func(settings map[string]string) broker.Behaviour {
	setDefaults(settings, map[string]string{"handlerTimeoutInSec": "86400"})
	b := limited(settings, "maxActiveMessages", 1000)
	b.Matches = strings.EqualFold
	b.CheckTopic = rule(`^[[:alnum:]][\w./-]{0,259}$`, `(?i)[_./-]$|/subscriptions/|//|/\.\.?/`,
		"a topic in Service Bus has at most 260 of the characters a-z, A-Z, 0-9, _, -, / and dot, begins and ends with a letter or digit, and has no empty part and no part subscriptions")
	return b
}}

var serviceBusCredentialField = unexported.Declare[azcore.TokenCredential](azureclient.ServiceBusPath,
	unexported.MadeBy(queues.NewAzureServiceBusQueues), unexported.MadeBy(topics.NewAzureServiceBusTopics))

func bindServiceBus(ctx context.Context, driver contrib.PubSub, _ map[string]string) {
	azureclient.BindServiceBus(ctx, driver, serviceBusCredentialField)
}

// GCP describes pubsub.gcp.pubsub. The broker sends a refused event again at once, so the sidecar keeps a failed
// event, unless the broker counts deliveries for a dead-letter topic of its own. A driver that has published to a
// topic does not create its subscription.
var GCP = Description{OwnDriver: true, newBatcher: newGCPBatcher, Behaviour: func(settings map[string]string) broker.Behaviour {
	b := limited(settings, "maxOutstandingMessages", 1000)
	b.MaxSize = func() int { return 10_000_000 }
	if broker.Setting(settings, "deadLetterTopic") != "" {
		b.Redelivery = broker.Uncounted
	}
	b.CheckTopic = rule(`^[[:alpha:]][\w.~+%-]{2,254}$`, `^goog`,
		"a topic in Google's Pub/Sub has 3 to 255 of the characters a-z, A-Z, 0-9, _, -, ~, +, % and dot, and begins with a letter, but not with goog")
	return b
}}

// Pulsar describes pubsub.pulsar. The broker sends a failed event again after redeliveryDelay. A slash in a topic
// would name another namespace.
var Pulsar = Description{newBatcher: newPulsarBatcher, Behaviour: func(settings map[string]string) broker.Behaviour {
	b := limited(settings, "maxConcurrentHandlers", 100)
	// Pulsar ignores a delay for the other types of subscriptions.
	if kind := strings.ToLower(broker.Setting(settings, "subscribeType")); kind != "exclusive" && kind != "failover" {
		b.Delays = pulsarDelays
	}
	// The driver declares BULK_SUBSCRIBE_IMMEDIATE in both modes, although batches can fill in the mode async.
	b.Serial = func(metadata map[string]string) bool {
		return strings.EqualFold(cmp.Or(metadata["processMode"], broker.Setting(settings, "processMode")), "sync")
	}
	b.Redelivery = broker.Uncounted
	b.CheckTopic = rule(`^[^/[:cntrl:]]{1,255}$`, `^__`, "a topic in Pulsar has at most 255 characters, no slash and no control character, and does not begin with __")
	return b
}}

// Solace describes pubsub.solace.amqp. The driver rejects a failed event, which the broker then discards. It keeps
// taking events after the end of a subscription. It does not say to which topic an event was published, so scopes
// could not hold for a wildcard.
var Solace = Description{OwnDriver: true, LosesFailed: true, NoTTL: true, newBatcher: newSolaceBatcher, subscribe: subscribeSolace, Behaviour: func(settings map[string]string) broker.Behaviour {
	name := rule(`^[^[:cntrl:]]{1,250}$`, `^[#!/]|//|/$`, "a topic in Solace has at most 250 characters, no control character and no empty level, and does not begin with # or !")
	protected := broker.Setting(settings, "protectedTopics") != ""
	return broker.Behaviour{
		KeepsOrder: true, Window: 1, WindowReason: "an event fails or is slow, and the driver delivers one event at a time; a deadLetterTopic avoids this",
		CheckTopic: func(topic string, subscribe bool) error {
			wildcard := subscribe && strings.ContainsAny(topic, "*>")
			ambiguous := wildcard || strings.HasPrefix(topic, "topic:")
			if protected && ambiguous {
				return errors.New("with protectedTopics, a topic in Solace must not have a wildcard or begin with topic:, which could stand for a protected one")
			}
			return name(topic, subscribe)
		},
	}
}}
