package catalog

// subscriptions follows the type of a broker in the table, for the metadata of its subscriptions. Such rows need a Remedy.
const subscriptions = "/subscriptions"

const (
	resubscribes = "the sidecar subscribes again with its own backoff"
	useQueue     = "remove it, create a queue with this property at the broker, and subscribe to that queue"
	useAMQP      = "use the type pubsub.amqp, with topicAddressPrefix and queueAddressPrefix"
)

// off are the spellings of false that the drivers know.
var off = []string{"false", "f", "no", "n", "off", "0"}

// withoutEffect lists the settings that drivers do not follow. A type can have a * for any text. A row with a Remedy is
// an error in the sidecar, "dapr lint" and "dapr migrate": without its setting, data could be lost, repeated or exposed.
var withoutEffect = []struct {
	types    string
	settings []NoEffect
}{
	{"bindings.alicloud.tablestore", []NoEffect{
		{Setting: "accessKeySecret", Instead: "the binding reads the secret from accessKey"},
	}},
	{"bindings.aws.kinesis", []NoEffect{
		{Setting: "partitionKey", Instead: "each request sets its own partitionKey, or gets a random one"},
	}},
	{"bindings.kafka pubsub.kafka", []NoEffect{
		{
			Setting: "producerTransactionsEnabled", Harmless: off, Instead: "a part of a bulk publish can succeed, and a retry can store an event twice",
			Remedy: "remove it if your consumers tolerate that, or else publish with a Kafka client",
		},
		{
			Setting: "consumerTransactionsEnabled", Harmless: off, Instead: "the offset is not committed together with the events that the app publishes, so these can repeat",
			Remedy: "replace it with consumerIsolationLevel read_committed, and make the app idempotent",
		},
		{Setting: "transactionalIdPrefix", Instead: "the driver begins no transactions"},
		{Setting: "transactionTimeout", Instead: "the driver begins no transactions"},
	}},
	{"bindings.kubernetes", []NoEffect{
		{Setting: "resyncPeriodInSec", Instead: "the binding watches the Events, and lists them again only when the watch has missed changes", Harmless: []string{"0"}},
	}},
	{"bindings.localstorage bindings.sftp", []NoEffect{
		{Setting: "fileName", Instead: "each request names its file in its metadata"},
	}},
	{"bindings.mqtt3", []NoEffect{
		{Setting: "ttlInSeconds", Instead: "messages do not expire, because MQTT 3 has no time to live"},
	}},
	{"bindings.redis", []NoEffect{
		{Setting: "ttlInSeconds", Instead: "each request sets its own ttlInSeconds"},
	}},
	{"bindings.redis configuration.redis lock.redis pubsub.redis state.redis", []NoEffect{
		{Setting: "idleCheckFrequency", Instead: "a connection is checked each time it is taken from the pool"},
	}},
	{"configuration.azure.appconfig", []NoEffect{
		{Setting: "retryDelay", Instead: "maxRetryDelay is also the first pause"},
	}},
	{"configuration.kubernetes", []NoEffect{
		{Setting: "resyncPeriod", Instead: "the store watches the ConfigMap, and reads it again only when the watch fails", Harmless: []string{"0", "0s"}},
	}},
	{"conversation.aws.bedrock", []NoEffect{
		{Setting: "trustAnchorArn", Instead: "the component cannot authenticate with IAM Roles Anywhere"},
		{Setting: "trustProfileArn", Instead: "the component cannot authenticate with IAM Roles Anywhere"},
	}},
	{"conversation.deepseek conversation.googleai conversation.huggingface conversation.mistral conversation.ollama", []NoEffect{
		{Setting: "useResponsesAPI", Instead: "only conversation.openai has the Responses API", Harmless: off},
	}},
	{"crypto.dapr.kubernetes.secrets", []NoEffect{
		{Setting: "kubeconfigPath", Instead: "the component uses the service account of its pod"},
	}},
	{"lock.redis state.redis", []NoEffect{
		{Setting: "redeliverInterval", Instead: "only pubsub.redis delivers events"},
		{Setting: "processingTimeout", Instead: "only pubsub.redis delivers events"},
	}},
	{"pubsub.amqp pubsub.solace.amqp", []NoEffect{
		{Setting: "containerID", Instead: "subscriptions have no names"},
		{Setting: "backOffPolicy", Instead: resubscribes},
		{Setting: "backOffDuration", Instead: resubscribes},
		{Setting: "backOffInitialInterval", Instead: resubscribes},
		{Setting: "backOffMaxInterval", Instead: resubscribes},
	}},
	{"pubsub.amqp" + subscriptions + " pubsub.solace.amqp" + subscriptions, []NoEffect{
		{Setting: "subscriptionName", Instead: "the app would not get the events that wait under this name", Remedy: useQueue},
		{Setting: "durable", Harmless: off, Instead: "events would be lost while the app is stopped", Remedy: useQueue},
		{Setting: "shared", Harmless: off, Instead: "each replica would get every event", Remedy: useQueue},
		{Setting: "selector", Instead: "the app would get the events that it excludes", Remedy: useQueue},
	}},
	{"pubsub.azure.eventhubs pubsub.kafka", []NoEffect{
		{Setting: "concurrencyMode", Instead: "each partition delivers its events in order"},
	}},
	{"pubsub.azure.servicebus.*", []NoEffect{
		{Setting: "concurrencyMode", Instead: "maxActiveMessages limits the concurrent events", Harmless: []string{"parallel"}},
	}},
	{"pubsub.gcp.pubsub", []NoEffect{
		{Setting: "concurrencyMode", Instead: "maxOutstandingMessages limits the concurrent events", Harmless: []string{"parallel"}},
	}},
	{"pubsub.kafka", []NoEffect{
		{Setting: "consumeRetryEnabled", Instead: "an event that the app fails is retried until it succeeds or goes to the deadLetterTopic; false skips only messages that cannot be decoded", Harmless: []string{"true"}},
	}},
	{"pubsub.pulsar", []NoEffect{
		{Setting: "concurrencyMode", Instead: "processMode says whether events are concurrent"},
		{Setting: "autoDiscoveryPeriod", Instead: "a subscription has one topic"},
		{Setting: "batchingMaxMessages", Instead: "each event is a message of its own, and a bulk publish is a pipeline"},
		{Setting: "batchingMaxSize", Instead: "each event is a message of its own, and a bulk publish is a pipeline"},
		{Setting: "batchingMaxPublishDelay", Instead: "each event is a message of its own, and is sent at once"},
		{Setting: "disableBatching", Instead: "each event is a message of its own", Harmless: []string{"true"}},
	}},
	{"pubsub.pulsar pubsub.pulsar" + subscriptions, []NoEffect{
		{Setting: "topicsPattern", Instead: "the app would miss the events of the matching topics", Remedy: "remove it, and subscribe to each topic by its name"},
	}},
	{"pubsub.amqp pubsub.solace.amqp", []NoEffect{
		{Setting: "concurrencyMode", Instead: "events arrive one at a time", Harmless: []string{"single"}},
	}},
	{"pubsub.solace.amqp", []NoEffect{
		{Setting: "durableMessages", Harmless: off, Instead: "a restart of the broker could lose events", Remedy: useAMQP},
		{Setting: "topicAddressPrefix", Harmless: []string{"topic://"}, Instead: "events would go to another address", Remedy: useAMQP},
		{Setting: "queueAddressPrefix", Harmless: []string{"queue://"}, Instead: "events would go to another address", Remedy: useAMQP},
	}},
	{"secretstores.kubernetes", []NoEffect{
		{Setting: "kubeconfigPath", Instead: "the store works only in a pod, with its service account"},
	}},
	{"state.*", []NoEffect{
		{Setting: "outboxDiscardWhenMissingState", Instead: "the events of a failed transaction are always dropped", Harmless: []string{"true"}},
	}},
	{"state.cockroachdb", []NoEffect{
		{Setting: "useAzureAD", Instead: "the store authenticates with its password or certificate", Harmless: []string{"false"}},
		{Setting: "useAWSIAM", Instead: "the store authenticates with its password or certificate", Harmless: []string{"false"}},
	}},
}
