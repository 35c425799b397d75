package all

import (
	"github.com/dapr/components-contrib/pubsub/aws/snssqs"
	"github.com/dapr/components-contrib/pubsub/azure/eventhubs"
	"github.com/dapr/components-contrib/pubsub/azure/servicebus/queues"
	"github.com/dapr/components-contrib/pubsub/azure/servicebus/topics"
	gcppubsub "github.com/dapr/components-contrib/pubsub/gcp/pubsub"
	"github.com/dapr/components-contrib/pubsub/pulsar"
	"github.com/dapr/components-contrib/pubsub/solace/amqp"

	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/runtime/kafka"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/library"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/mqtt"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/rabbitmq"
)

func init() {
	r := &pubsub.Drivers
	r.Register("pubsub.amqp", components.Library(library.NewAMQP))
	r.Register("pubsub.aws.snssqs", components.Library(library.SNSSQS.Wrap(snssqs.NewSnsSqs)))
	r.Register("pubsub.azure.eventhubs", components.Library(library.EventHubs.Wrap(eventhubs.NewAzureEventHubs)))
	r.Register("pubsub.azure.servicebus.queues", components.Library(library.ServiceBus.Wrap(queues.NewAzureServiceBusQueues)))
	r.Register("pubsub.azure.servicebus.topics", components.Library(library.ServiceBus.Wrap(topics.NewAzureServiceBusTopics)))
	r.Register("pubsub.gcp.pubsub", components.Library(library.GCP.Wrap(gcppubsub.NewGCPPubSub)))
	r.Register("pubsub.pulsar", components.Library(library.Pulsar.Wrap(pulsar.NewPulsar)))
	r.Register("pubsub.solace.amqp", components.Library(library.Solace.Wrap(amqp.NewAMQPPubsub)))
	r.Register("pubsub.kafka", components.Library(kafka.NewPubSub))
	r.Register("pubsub.mqtt3", components.Library(mqtt.New))
	r.Register("pubsub.rabbitmq", components.Library(rabbitmq.New))
}
