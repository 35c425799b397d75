package all

import (
	"github.com/dapr/components-contrib/pubsub/aws/snssqs"
	"github.com/dapr/components-contrib/pubsub/azure/eventhubs"
	"github.com/dapr/components-contrib/pubsub/azure/servicebus/queues"
	"github.com/dapr/components-contrib/pubsub/azure/servicebus/topics"
	gcppubsub "github.com/dapr/components-contrib/pubsub/gcp/pubsub"
	"github.com/dapr/components-contrib/pubsub/pulsar"
	"github.com/dapr/components-contrib/pubsub/solace/amqp"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/kafka"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/library"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/mqtt"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
)

func init() {
	r := &pubsub.Drivers
	r.Register("pubsub.amqp", drivers.Library(library.NewAMQP))
	r.Register("pubsub.aws.snssqs", drivers.Library(library.SNSSQS.Wrap(snssqs.NewSnsSqs)))
	r.Register("pubsub.azure.eventhubs", drivers.Library(library.EventHubs.Wrap(eventhubs.NewAzureEventHubs)))
	r.Register("pubsub.azure.servicebus.queues", drivers.Library(library.ServiceBus.Wrap(queues.NewAzureServiceBusQueues)))
	r.Register("pubsub.azure.servicebus.topics", drivers.Library(library.ServiceBus.Wrap(topics.NewAzureServiceBusTopics)))
	r.Register("pubsub.gcp.pubsub", drivers.Library(library.GCP.Wrap(gcppubsub.NewGCPPubSub)))
	r.Register("pubsub.pulsar", drivers.Library(library.Pulsar.Wrap(pulsar.NewPulsar)))
	r.Register("pubsub.solace.amqp", drivers.Library(library.Solace.Wrap(amqp.NewAMQPPubsub)))
	r.Register("pubsub.kafka", drivers.Library(kafka.NewPubSub))
	r.Register("pubsub.mqtt3", drivers.Library(mqtt.New))
	r.Register("pubsub.rabbitmq", drivers.Library(rabbitmq.New))
}
