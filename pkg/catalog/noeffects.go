package catalog

// withoutEffect lists the settings that our drivers do not follow. A type can have a * for any text.
var withoutEffect = []struct {
	types    string
	settings []NoEffect
}{
	{"bindings.kubernetes", []NoEffect{
		{Setting: "resyncPeriodInSec", Instead: "the binding watches the Events, and lists them again only when the watch has missed changes", Harmless: []string{"0"}},
	}},
	{"bindings.mqtt3", []NoEffect{
		{Setting: "ttlInSeconds", Instead: "messages do not expire, because MQTT 3 has no time to live"},
		{Setting: "contentType", Instead: "messages have no content type, because MQTT 3 carries none"},
		{Setting: "publishTopic", Instead: "the binding publishes to the setting topic, or to the topic in the metadata of a call"},
		{Setting: "topics", Instead: "the binding subscribes to the setting topic"},
	}},
	{"bindings.mqtt3 bindings.rabbitmq", []NoEffect{
		{Setting: "errorIfNot2XX", Instead: "every call that the server does not confirm fails", Harmless: []string{"true"}},
	}},
	{"bindings.rabbitmq", []NoEffect{
		{Setting: "publishTopic", Instead: "the binding publishes to queueName"},
		{Setting: "topics", Instead: "the binding reads queueName"},
	}},
	{"bindings.redis", []NoEffect{
		{Setting: "ttlInSeconds", Instead: "each request sets its own ttlInSeconds"},
	}},
	{"bindings.redis configuration.redis lock.redis pubsub.redis state.redis", []NoEffect{
		{Setting: "idleCheckFrequency", Instead: "a connection is checked each time it is taken from the pool"},
	}},
	{"configuration.kubernetes", []NoEffect{
		{Setting: "resyncPeriod", Instead: "the store watches the ConfigMap, and reads it again only when the watch fails", Harmless: []string{"0", "0s"}},
	}},
	{"crypto.dapr.kubernetes.secrets", []NoEffect{
		{Setting: "kubeconfigPath", Instead: "the component uses the service account of its pod"},
	}},
	{"lock.redis state.redis", []NoEffect{
		{Setting: "redeliverInterval", Instead: "only pubsub.redis delivers events"},
		{Setting: "processingTimeout", Instead: "only pubsub.redis delivers events"},
	}},
	{"pubsub.kafka", []NoEffect{
		{Setting: "consumeRetryEnabled", Instead: "an event that the app fails is retried until it succeeds or goes to the deadLetterTopic; false skips only messages that cannot be decoded", Harmless: []string{"true"}},
	}},
	{"secretstores.kubernetes", []NoEffect{
		{Setting: "kubeconfigPath", Instead: "the store works only in a pod, with its service account"},
	}},
	{"state.*", []NoEffect{
		{Setting: "outboxDiscardWhenMissingState", Instead: "the events of a failed transaction are always dropped", Harmless: []string{"true"}},
	}},
}
