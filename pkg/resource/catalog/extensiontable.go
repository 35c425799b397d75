package catalog

import "github.com/hyperdapr/dapr/pkg/resource"

// The beginnings of the paths of fields.
const (
	inWorkflow      = "spec.workflow."
	inWorkflowLimit = inWorkflow + "workflowConcurrencyLimits[]."
	inActivityLimit = inWorkflow + "activityConcurrencyLimits[]."
	inRule          = "spec.routes.rules[]."
)

// extensions serves the checks before a return to Dapr, and the table in docs/guide/migration.md. Tests fail for a
// field, a type, a setting or a metadata key that is neither Dapr's nor here.
var extensions = []Extension{
	{
		Feature: "encrypted actor state", Link: "reference/state.md#turn-encryption-off",
		Place: InSetting, Of: "state.*", Names: []string{"encryptActorState"}, Harmless: off,
		InDapr: "**Dapr cannot read encrypted values and histories**",
		Remedy: "set it to `\"false\"`, keep the keys, restart the app, and run `dapr state reencrypt`, which decrypts them",
	},
	{
		Feature: "more than two encryption keys", Link: "guide/state.md#encryption",
		Place: InSetting, Of: "state.*", Names: []string{"oldEncryptionKeys"},
		InDapr: "**Dapr cannot read the values that have one of these keys**",
		Remedy: "run `dapr state reencrypt`, and remove the setting",
	},
	{
		Feature: "delayed events", Link: "guide/publish-subscribe.md#delayed-events",
		Place: InRequest, Names: []string{"deliverAfter", "deliverAt", "deliverKey", "deliverCancel"},
		InDapr: "**Most brokers deliver the event immediately**, even a replacement or a publish with `deliverCancel`. " +
			"Only Pulsar reads `deliverAfter` and `deliverAt`, and it has no `deliverKey`. Events that wait in the scheduler are lost",
		Remedy: "publish from a job's handler. Wait until `dapr topics delayed` lists nothing, or cancel what it lists",
	},
	{
		Feature: "actors and workflows as targets", Link: "guide/publish-subscribe.md#actors-and-workflows-as-targets",
		Place: InField, Of: resource.KindSubscription, Names: []string{inRule + "invokeActor", inRule + "startWorkflow", inRule + "raiseEvent"},
		InDapr: "A rule needs a `path`. An instance that waits for an event from `raiseEvent` never receives it",
		Remedy: "give the app a port, and the rule a path whose idempotent handler calls the actor or workflow",
	},
	{
		Feature: "broadcast", Link: "reference/publish-subscribe.md#broadcast-subscriptions",
		Place: InSubscription, Names: []string{"broadcast"}, Harmless: off,
		InDapr: "Replicas share the events", Remedy: "give each replica its own `consumerID`",
	},
	{
		Feature: "ordered delivery", Link: "reference/publish-subscribe.md#failing-and-slow-events",
		Place: InSubscription, Names: []string{"orderedBy"},
		InDapr: "Events can overtake each other", Remedy: "use the broker's own ordering, such as a `partitionKey`",
	},
	{
		Feature: "limits of a subscription", Link: "reference/publish-subscribe.md#concurrency-limit-and-rate",
		Place: InSubscription, Names: []string{"maxConcurrent", "rate"},
		InDapr: "They are not enforced", Remedy: "limit the calls in the app",
	},
	{
		Feature: "scheduled workflows", Link: "guide/jobs.md#scheduled-workflows",
		Place: InRequest, Names: []string{"dapr.io/startWorkflow"},
		InDapr: "The export omits these jobs", Remedy: "register them without this key, and start the workflow in the handler",
	},
	{
		Feature: "cron once per app", Link: "guide/bindings.md#cron-once-per-app",
		Place: InSetting, Of: "bindings.cron", Names: []string{"oncePerApp", "collapseMissed"}, Harmless: off,
		InDapr: "The binding fires in every replica, and skips missed ticks", Remedy: "use a job",
	},
	{
		Feature: "activity timeouts", Link: "reference/workflow-failures.md#activity-timeouts",
		Place: InField, Of: resource.KindConfiguration, Names: []string{inWorkflow + "activityTimeout", inWorkflow + "activityTimeouts"},
		InDapr: "A hung activity blocks its workflow forever. Histories with a timeout stay readable", Remedy: "let the activities limit their own time",
	},
	{
		Feature: "configured retries", Link: "guide/workflow-failures.md",
		Place: InField, Of: resource.KindConfiguration, Names: []string{inWorkflow + "activityRetries"},
		InDapr: "A failed activity is not repeated", Remedy: "retry the activities in the workflow's code",
	},
	{
		Feature: "stalling after a failure", Link: "guide/workflow-failures.md",
		Place: InField, Of: resource.KindConfiguration, Names: []string{inWorkflow + "onFailure", inWorkflow + "onCodeMismatch"}, Harmless: []string{"fail"},
		InDapr: "An uncaught error, or a history that does not fit the code, fails the instance", Remedy: "retry the stalled instances first, because they would fail",
	},
	{
		Feature: "workflows that read all events", Link: "reference/resources.md#configuration",
		Place: InField, Of: resource.KindConfiguration, Names: []string{inWorkflow + "readsAllEvents"},
		InDapr: "The setting is ignored", Remedy: "start an instance before you raise its events",
	},
	{
		Feature: "lifecycle events", Link: "reference/workflows.md#lifecycle-events",
		Place: InField, Of: resource.KindConfiguration, Names: []string{inWorkflow + "lifecycleEvents"},
		InDapr: "None are published. Those that still wait for the broker count as delayed events", Remedy: "publish these events from activities",
	},
	{
		Feature: "keys of workflow instances", Link: "guide/workflow-tenants.md#label-instances-with-their-tenant",
		Place: InField, Of: resource.KindConfiguration, Names: []string{inWorkflow + "keys"},
		InDapr: "New instances get none, and no list filters by them", Remedy: "put the tenant into the IDs of instances",
	},
	{
		Feature: "queued instances", Link: "reference/workflow-tenants.md#queued-instances",
		Place: InField, Of: resource.KindConfiguration, Names: []string{inWorkflowLimit + "maxRunning", inActivityLimit + "maxRunning"},
		InDapr: "The limit is not enforced, and nothing releases the queued instances", Remedy: "let the queues drain, and remove the setting",
	},
	{
		Feature: "ordering keys", Link: "reference/workflow-tenants.md#queued-instances",
		Place: InRequest, Names: []string{"dapr.workflow.ordering_key", "dapr.workflow.ordering_on_predecessor_failure"},
		InDapr: "Instances with the same key run together, and nothing releases the queued ones", Remedy: "let the queues drain, and start instances without these options",
	},
	{
		Feature: "rates and limits for each key", Link: "guide/workflow-tenants.md#limit-a-tenants-calls-of-an-expensive-service",
		Place: InField, Of: resource.KindConfiguration,
		Names:  []string{inWorkflowLimit + "perKey", inActivityLimit + "perKey", inWorkflowLimit + "rate", inActivityLimit + "rate"},
		InDapr: "They are not enforced", Remedy: "let the queues drain, limit the calls in the app, and remove the setting",
	},
	{
		Feature: "the dispatch of activities", Link: "reference/workflows.md#concurrency-limits",
		Place: InField, Of: resource.KindConfiguration, Harmless: []string{"hashed"},
		Names:  []string{inWorkflow + "activityDispatchMode", inWorkflowLimit + "dispatchMode", inActivityLimit + "dispatchMode"},
		InDapr: "An activity waits for the replica that its ID hashes to", Remedy: "remove the setting",
	},
	{
		Feature: "messages in spans", Link: "reference/resources.md#configuration",
		Place: InField, Of: resource.KindConfiguration, Names: []string{"spec.tracing.recordMessages"}, Harmless: off,
		InDapr: "Spans have no messages of models and tools", Remedy: "record them in the app",
	},
	{
		Feature: "options of local MCP servers", Link: "reference/resources.md#mcpserver",
		Place: InField, Of: resource.KindMCPServer, Names: []string{"spec.endpoint.stdio.secretStore", "spec.endpoint.stdio.timeout"},
		InDapr: "They are ignored", Remedy: "remove it, and give the server its secrets in another way",
	},
	{
		Feature: "search and vectors in SQL databases", Link: "reference/stores.md#text-matching",
		Place: InType, Names: []string{"search.sqlite", "search.postgresql", "vector.sqlite", "vector.postgresql"},
		InDapr: "The component does not load", Remedy: "index the documents again in Meilisearch",
	},
	{
		Feature: "the format of local files", Link: "reference/stores.md#a-directory-of-daprs-local-store",
		Place: InType, Names: []string{"binarystore.localstorage"},
		InDapr: "Dapr has this type, but cannot read the files that were written here", Remedy: "download the files, and upload them again under Dapr",
	},
	{
		Feature: "size limits of cloud stores", Link: "reference/limits.md#binary-store",
		Place: InSetting, Of: "binarystore.aws.* binarystore.azure.* binarystore.gcp.*", Names: []string{"maxSize"}, Harmless: []string{"0"},
		InDapr: "Files of any size are accepted", Remedy: "check the size in the app",
	},
	{
		Feature: "the parts of an upload", Link: "reference/settings.md#binarystoreawss3",
		Place: InSetting, Of: "binarystore.*", Names: []string{"partSize"},
		InDapr: "The driver chooses their size",
	},
	{
		Feature: "options of in-memory search and vectors", Link: "reference/settings.md#searchin-memory",
		Place: InSetting, Of: "search.in-memory vector.in-memory", Names: []string{"matchingStrategy", "maxMemory", "timeout"}, Harmless: []string{"all"},
		InDapr: "A document must have every word of a query, and memory and time have no limit", Remedy: "remove it",
	},
	{
		Feature: "locks on replicated Redis", Link: "guide/lock.md#replicas-and-failovers",
		Place: InSetting, Of: "lock.redis", Names: []string{"waitForReplicas"},
		InDapr: "A Redis Cluster or a server with replicas is rejected", Remedy: "use a server without replicas",
	},
	{
		Feature: "an optional file of secrets", Link: "reference/settings.md#secretstoreslocalfile",
		Place: InSetting, Of: "secretstores.local.file", Names: []string{"optional"}, Harmless: off,
		InDapr: "The sidecar does not start without the file", Remedy: "create the file, with `{}` if there are no secrets",
	},
	{
		Feature: "retries of Kinesis", Link: "reference/settings.md#bindingsawskinesis",
		Place: InSetting, Of: "bindings.aws.kinesis", Names: []string{"backOffDuration", "backOffMaxRetries"},
		InDapr: "A failed record is not retried", Remedy: "retry in the app's handler",
	},
	{
		Feature: "the client ID of MQTT", Link: "reference/settings.md#pubsubmqtt3",
		Place: InSetting, Of: "pubsub.mqtt3", Names: []string{"clientID"},
		InDapr: "The `consumerID` is the client ID",
	},
	{
		Feature: "options of models", Link: "reference/settings.md#conversationopenai",
		Place: InSetting, Of: "conversation.*", Names: []string{"api", "reasoningEffort"},
		InDapr: "The model's defaults apply, also if a request has `reasoningEffort`", Remedy: "remove it, or replace `api: responses` with `useResponsesAPI`",
	},
	{
		Feature: "the length of responses", Link: "reference/settings.md#conversationopenai",
		Place: InSetting, Names: []string{"maxTokens"},
		Of:     "conversation.anthropic conversation.googleai conversation.huggingface conversation.mistral conversation.ollama conversation.openai",
		InDapr: "Only DeepSeek has this setting", Remedy: "remove it, and accept the model's default",
	},
}
