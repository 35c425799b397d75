package all

import (
	"github.com/dapr/components-contrib/bindings/aws/ses"
	"github.com/dapr/components-contrib/bindings/azure/blobstorage"
	"github.com/dapr/components-contrib/bindings/azure/cosmosdb"
	"github.com/dapr/components-contrib/bindings/azure/eventgrid"
	"github.com/dapr/components-contrib/bindings/azure/signalr"
	"github.com/dapr/components-contrib/bindings/sftp"
	"github.com/dapr/components-contrib/bindings/twilio/sms"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/kinesis"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/library"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/sqldb"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/kafka"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/mqtt"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
)

func init() {
	r := &binding.Drivers
	r.Register("bindings.alicloud.tablestore", drivers.LibraryBinding(library.NewTableStore))
	r.Register("bindings.aws.dynamodb", drivers.LibraryBinding(library.NewDynamoDB))
	r.Register("bindings.aws.kinesis", drivers.LibraryBinding(kinesis.New))
	r.Register("bindings.aws.s3", drivers.LibraryBinding(library.NewS3))
	r.Register("bindings.aws.ses", drivers.LibraryBinding(ses.NewAWSSES))
	r.Register("bindings.aws.sns", drivers.LibraryBinding(library.NewSNS))
	r.Register("bindings.aws.sqs", drivers.LibraryBinding(library.NewSQS))
	r.Register("bindings.azure.blobstorage", drivers.LibraryBinding(blobstorage.NewAzureBlobStorage))
	r.Register("bindings.azure.cosmosdb", drivers.LibraryBinding(cosmosdb.NewCosmosDB))
	r.Register("bindings.azure.eventgrid", drivers.LibraryBinding(eventgrid.NewAzureEventGrid))
	r.Register("bindings.azure.eventhubs", drivers.LibraryBinding(library.NewEventHubs))
	r.Register("bindings.azure.servicebusqueues", drivers.LibraryBinding(library.NewServiceBusQueues))
	r.Register("bindings.azure.signalr", drivers.LibraryBinding(signalr.NewSignalR))
	r.Register("bindings.azure.storagequeues", drivers.LibraryBinding(library.NewStorageQueues))
	r.Register("bindings.gcp.bucket", drivers.LibraryBinding(library.NewGCPBucket))
	r.Register("bindings.gcp.pubsub", drivers.LibraryBinding(library.NewGCPPubSub))
	r.Register("bindings.kafka", drivers.LibraryBinding(kafka.NewBinding))
	r.Register("bindings.mqtt3", drivers.LibraryBinding(mqtt.NewBinding))
	r.Register("bindings.mysql", drivers.LibraryBinding(sqldb.NewMySQL))
	r.Register("bindings.postgres", drivers.LibraryBinding(sqldb.NewPostgreSQL))
	r.Register("bindings.postgresql", drivers.LibraryBinding(sqldb.NewPostgreSQL))
	r.Register("bindings.rabbitmq", drivers.LibraryBinding(rabbitmq.NewBinding))
	r.Register("bindings.sftp", drivers.LibraryBinding(sftp.NewSftp))
	r.Register("bindings.twilio.sendgrid", drivers.LibraryBinding(library.NewSendGrid))
	r.Register("bindings.twilio.sms", drivers.LibraryBinding(sms.NewSMS))
	r.Register("bindings.zeebe.command", drivers.LibraryBinding(library.NewZeebeCommand))
	r.Register("bindings.zeebe.jobworker", drivers.LibraryBinding(library.NewZeebeJobWorker))
}
