package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

const componentsPage = "docs/reference/components.md"

// experience says how a component was tested, and what its users must know.
type experience struct{ tested, notes string }

const (
	server   = "a real server"
	local    = "needs no server"
	mock     = "a mock server"
	unopened = "never run; requests checked"
	never    = "never run"
)

// experiences has an entry for every type in the catalog. Types without an entry of their own have
// never run.
var experiences = map[string]experience{
	"binarystore.aws.s3":            {"`moto`", "Amazon S3, and products with its API. The bucket must exist"},
	"binarystore.azure.blobstorage": {"`azurite`", "creates its container, unless you set `disableEntityManagement`"},
	"binarystore.gcp.bucket":        {mock, "Google Cloud Storage. The bucket must exist"},
	"binarystore.in-memory":         {local, "the files belong to one sidecar, and are lost when it stops"},
	"binarystore.localstorage":      {local, "files in the directory `rootPath`, which several sidecars can share"},

	"bindings.alicloud.tablestore":    {mock, "Alibaba Cloud Table Store. Primary keys must be strings"},
	"bindings.aws.dynamodb":           {"`moto`", "the data is the item"},
	"bindings.aws.kinesis":            {"`moto`; new shards and the mode `extended` with a mock server", "also an [input binding](building-blocks.md#kinesis). `metadata.partitionKey` chooses the shard"},
	"bindings.aws.s3":                 {"`moto`", "`metadata.key` is the object's name"},
	"bindings.aws.ses":                {mock, "sends email. The data is a JSON string with HTML, also over gRPC"},
	"bindings.aws.sns":                {"`moto`", "the data is `{\"subject\": …, \"message\": …}`. Without a subject, subscribers get the subject `<nil>`"},
	"bindings.aws.sqs":                {"`moto`", "also an input binding, which delivers one event at a time. The queue must exist. The sidecar keeps the event of a slow handler hidden, with the permissions `sqs:GetQueueAttributes` and `sqs:ChangeMessageVisibility`"},
	"bindings.azure.blobstorage":      {"`azurite`", "`metadata.blobName` is the blob's name. With Azurite, `delete` needs `metadata.deleteSnapshots`, such as `include`"},
	"bindings.azure.cosmosdb":         {"`cosmosdb-server`", "the data is the document. Its partition key must be a string"},
	"bindings.azure.eventgrid":        {mock + ", without events", "the data is a CloudEvent. Also an input binding"},
	"bindings.azure.eventhubs":        {mock, "also an input binding. A failed event [blocks its partition](building-blocks.md#when-an-event-fails)"},
	"bindings.azure.servicebusqueues": {mock, "also an input binding. By default, Service Bus moves an event to the dead-letter queue after 10 failures"},
	"bindings.azure.signalr":          {mock, ""},
	"bindings.azure.storagequeues":    {"`azurite`", "also an input binding, which delivers one event at a time"},
	"bindings.cron":                   {local, "a timer that sends events to your app"},
	"bindings.gcp.bucket":             {mock, "Google Cloud Storage. `metadata.key` is the object's name. `bulkGet` reads the whole bucket into memory"},
	"bindings.gcp.pubsub":             {"`pstest`", "also an input binding. The topic and the subscription must exist"},
	"bindings.http":                   {server, "calls a web service. `metadata.path` is added to the URL. `create` is the same as `post`"},
	"bindings.kafka":                  {server, "also an input binding. A failed event [blocks its partition](building-blocks.md#when-an-event-fails)"},
	"bindings.kubernetes":             {mock, "sends the Events of a namespace to your app: `event` is `add`, `update` or `delete`. Works only in a pod, whose service account needs a Role that allows `list` and `watch` on `events`"},
	"bindings.localstorage":           {local, "files in one directory on the sidecar's machine. Data that is valid base64, such as `test`, is decoded before it is stored"},
	"bindings.mqtt3":                  {server, "also an input binding. A failed event [is retried](building-blocks.md#when-an-event-fails). `metadata.topic` chooses the topic of a call, which succeeds when the server has confirmed it"},
	"bindings.mysql":                  {"MariaDB", "as for PostgreSQL"},
	"bindings.postgres":               {server, "`metadata.sql` is the statement, and `metadata.params` has [its parameters](building-blocks.md#sql-databases). After `close`, calls fail until the sidecar restarts"},
	"bindings.postgresql":             {server, "as `bindings.postgres`"},
	"bindings.rabbitmq":               {server, "also an input binding, which delivers one event at a time. A call succeeds when the queue has the message. Its metadata become headers"},
	"bindings.redis":                  {server, ""},
	"bindings.sftp":                   {"`pkg/sftp`", "files on an SFTP server. Over HTTP, a file gets the JSON of the data, so a string keeps its quotes"},
	"bindings.smtp":                   {mock, "sends email. `metadata.emailTo` is the recipient, and the data is the text in HTML"},
	"bindings.twilio.sendgrid":        {unopened, "sends email. The data is the text in HTML"},
	"bindings.twilio.sms":             {unopened, "the data is the text. A `toNumber` in the component takes precedence over that of the call"},
	"bindings.zeebe.command":          {mock, ""},
	"bindings.zeebe.jobworker":        {mock, "sends the jobs of Zeebe to your app. If your app responds with a JSON object, its fields become variables of the process"},

	"configuration.azure.appconfig": {mock, "to subscribe, give `metadata.sentinelKey`, a key that you change after other keys"},
	"configuration.kubernetes":      {mock, "reads a ConfigMap. The pod's service account needs a Role that allows `list` and `watch` on `configmaps`"},
	"configuration.postgres":        {server, "as `configuration.postgresql`"},
	"configuration.postgresql":      {server, "`table` has the columns `key`, `value`, `version` and `metadata`. To report changes, it needs [a trigger](../guide/configuration.md#postgresql). Keys must not contain NUL"},
	"configuration.redis":           {server, "an item is a string, such as `on`, or `on\\|\\|2` with the version 2"},

	"conversation.anthropic":   {"`aimock`", "Claude"},
	"conversation.aws.bedrock": {"`aimock`", ""},
	"conversation.deepseek":    {"`aimock`", "DeepSeek"},
	"conversation.echo":        {local, "returns its input. For tests, without a model"},
	"conversation.googleai":    {"`aimock`", "Gemini"},
	"conversation.huggingface": {"`aimock`", "Hugging Face"},
	"conversation.mistral":     {"`aimock`", "Mistral"},
	"conversation.ollama":      {"`aimock`", "models on your own machine. Needs no `key`"},
	"conversation.openai":      {"`aimock`", "OpenAI, Azure OpenAI, and any product with the same API at your `endpoint`"},

	"crypto.azure.keyvault":          {mock + ", for authentication and one encryption", "the keys stay in the vault"},
	"crypto.dapr.jwks":               {local, "a set of JSON Web Keys: inline, in a file or at a URL. The `kid` is the name of the key"},
	"crypto.dapr.kubernetes.secrets": {mock, "Secrets of the cluster. The name of the key is `secret/key` or `namespace/secret/key`. Works only in a pod, whose service account needs a Role that allows `get` on `secrets`"},
	"crypto.dapr.localstorage":       {local, "files in one directory. The file name is the key name"},

	"lock.redis": {server, "a Redis Cluster, or a server with replicas and without Sentinel, needs [`waitForReplicas`](../guide/lock.md)"},

	"search.in-memory":   {local, "SQLite in memory, up to 1 GiB. Loses its data when the sidecar stops, and when the component changes"},
	"search.meilisearch": {mock, "needs Meilisearch 1.35 or later, and has [its own restrictions](stores.md#search-in-meilisearch)"},
	"search.postgresql":  {server, "needs no extension, and creates its tables"},
	"search.sqlite":      {local, "the sidecars of one machine can share its file"},

	"vector.in-memory":   {local, "exact. Loses its data when the sidecar stops, and when the component changes"},
	"vector.meilisearch": {mock, "needs Meilisearch 1.35 or later, and has [only the cosine metric](stores.md#vectors-in-meilisearch)"},
	"vector.postgresql":  {server, "needs [pgvector](stores.md#vectors-in-postgresql) 0.8 or later, and creates its tables"},
	"vector.sqlite":      {local, "exact, with a copy of each queried collection in memory. The sidecars of one machine can share its file"},

	"middleware.http.bearer":                  {mock, "requires a bearer token of an OpenID Connect provider"},
	"middleware.http.oauth2":                  {mock, "sends users to the login page of an OAuth 2.0 server, with PKCE, and adds their tokens to their requests. Sessions end when the sidecar stops"},
	"middleware.http.oauth2clientcredentials": {mock, "adds a token from the client credentials flow to each request"},
	"middleware.http.opa":                     {local, "applies rules in Rego, the language of the Open Policy Agent"},
	"middleware.http.ratelimit":               {local, "limits the requests per second, for each caller and path"},
	"middleware.http.routeralias":             {local, "defines aliases for API paths. If several patterns match, the one with the longest literal text wins"},
	"middleware.http.routerchecker":           {local, "rejects paths that do not match a regular expression"},
	"middleware.http.sentinel":                {local, "limits requests with the rules of Sentinel, which writes files to `logDir`, by default `~/logs/csp`. Use only one such component"},
	"middleware.http.uppercase":               {local, "changes the bodies of requests to upper case, for testing a pipeline"},
	"middleware.http.wasm":                    {local, "runs your own WebAssembly module, made for [http-wasm](https://http-wasm.io)"},

	"pubsub.amqp":                    {mock, "any broker with AMQP 1.0, such as ActiveMQ Artemis. Events arrive one at a time. A subscription with `subscriptionName`, `durable`, `shared` or `selector` is rejected: subscribe to a queue that you have created at the broker, such as `orders::billing`"},
	"pubsub.aws.snssqs":              {"`moto`", "SNS and SQS. The account needs the permission `sqs:ChangeMessageVisibility`, with which the sidecar keeps the event of a slow handler hidden"},
	"pubsub.azure.eventhubs":         {mock, "with `enableInOrderMessageDelivery: false`, in-flight events are lost when the sidecar stops"},
	"pubsub.azure.servicebus.queues": {mock, "all apps that subscribe to a topic share its events, whatever their `consumerID`"},
	"pubsub.azure.servicebus.topics": {mock, "the sidecar keeps a failed event for up to `handlerTimeoutInSec`, by default a day. Then the broker counts one delivery"},
	"pubsub.gcp.pubsub":              {"`pstest`", ""},
	"pubsub.in-memory":               {local, "for one app and for tests. Loses its events when the sidecar stops, and when the component or the metadata of a subscription changes"},
	"pubsub.jetstream":               {server, "NATS. `dapr init` installs it as `pubsub`, with a [broker on your machine](self-hosted.md#the-local-broker). On another server, create the stream for your topics first. NATS drops an event if its topic had one with the same `source`, `id`, `type`, `subject` and data in the last two minutes, which is why a dead letter gets its own `id`"},
	"pubsub.kafka":                   {server, "a publish or a subscription waits for the server to create its topic, and fails if it does not. See [the driver's notes](publish-subscribe.md#kafka)"},
	"pubsub.mqtt3":                   {server, "every replica of your app gets all events, and needs its own `consumerID`, such as `{podName}`. Each topic has its own connection. All topics share one, as in Dapr, if you set `clientID` or if the server accepts only the `consumerID` as a client ID"},
	"pubsub.pulsar":                  {mock, ""},
	"pubsub.rabbitmq":                {server, "failed events wait in a second queue, `QUEUE.retry-HASH`, and dead letters without a subscriber in `TOPIC.unrouted-HASH`. The account needs permission to declare those queues and to write to `amq.default`"},
	"pubsub.redis":                   {server + ": standalone and Redis Cluster", "Redis streams. Each subscription is a separate consumer in the group `consumerID`. Subscriptions share their connections, and idle ones wait with `XREAD`; an account without `XREAD` and `XREVRANGE` polls. With more than 4 busy topics, an event on an idle topic can wait 250 ms"},
	"pubsub.solace.amqp":             {mock, "every replica of your app gets all events of a topic, and none are kept while it is disconnected. Subscribe to `queue:NAME` to share and keep them. Subscriptions reconnect, but publishing needs a restart of the sidecar after a lost connection"},

	"secretstores.aws.parameterstore": {"`moto`", ""},
	"secretstores.aws.secretmanager":  {"`moto`", "only secrets with text: a binary secret has no values"},
	"secretstores.azure.keyvault":     {mock + ", for authentication and one read", ""},
	"secretstores.gcp.secretmanager":  {unopened, "a bulk read names secrets `projects/NUMBER/secrets/NAME`, and `allowedSecrets` must use that form to allow it"},
	"secretstores.hashicorp.vault":    {server, "needs a key-value engine of version 2. A token is read once, when the component opens. In a pod, `vaultAuthMethod: kubernetes` needs none"},
	"secretstores.kubernetes":         {server, "Secrets of the cluster. Every sidecar in Kubernetes has it, with the name `kubernetes`"},
	"secretstores.local.env":          {local, "environment variables of the sidecar"},
	"secretstores.local.file":         {local, "a JSON file, for development"},

	"state.aws.dynamodb":         {"`dynalite`; transactions with `moto`", "needs a table whose key is a string with the name `key`. Values expire only if you set `ttlAttributeName`. Bulk requests are faster with the permissions `BatchGetItem` and `BatchWriteItem`, and [listing keys](state.md#listing-keys) needs `Scan`"},
	"state.azure.blobstorage":    {"`azurite`", "v1 stores keys without their prefix, so all apps share them: use v2 for new stores. Keys must not contain `\\` and control characters"},
	"state.azure.cosmosdb":       {"`cosmosdb-server`, without rollback", "needs a container with the partition key `/partitionKey` and [a time to live](state.md#cosmos-db). A transaction with several keys needs the metadata `partitionKey`, and so do the reads of these keys. Keys must not contain `/`, `\\`, control characters and emoji; Azure also advises against `?` and `#`. A strong read has the consistency of the account, so actors and workflows need an account with Strong, or with Bounded Staleness in one region"},
	"state.azure.tablestorage":   {"`azurite`", "keys must not contain `/`, `\\`, `#`, `?` and control characters. A value that is not UTF-8 is stored in base64 after `dapr-base64-v1:`, which Dapr does not decode. A write with an ETag can restore a key that is deleted at the same moment"},
	"state.cassandra":            {server, "a strong read uses the level `ALL` and a strong save `QUORUM`; eventual ones use `ONE`. Other requests use the setting `consistency`"},
	"state.cloudflare.workerskv": {mock, "the shortest TTL is 60 seconds. Keys cannot be listed or exported"},
	"state.cockroachdb":          {"PostgreSQL, not CockroachDB", "keys must not contain NUL"},
	"state.etcd":                 {server, "use version `v2` for new stores: it also returns when a value expires. `v1` does not store that time, so an election in etcd restarts each time to live"},
	"state.gcp.firestore":        {mock, "needs Datastore mode. A value that is not UTF-8 is stored in base64 after `dapr-base64-v1:`, which Dapr does not decode"},
	"state.in-memory":            {local, "loses its data when the sidecar stops"},
	"state.jetstream":            {server, "a key-value bucket of NATS, which must exist. With several replicas of the bucket, even a strong read can be stale. See [its keys](state.md#keys-in-the-database)"},
	"state.memcached":            {server, "keys must not contain spaces and control characters. A full server evicts old values"},
	"state.mongodb":              {server, "transactions need a replica set, which can have one member. Strong reads, which actors and workflows make, go to the primary. Queries see the fields of values that were saved as JSON. `username` and `password` may be escaped for a URL, and must be if they contain `%` before two hex digits"},
	"state.mysql":                {"MariaDB", "keys are case-sensitive. In a table that Dapr has created, [they may not be](state.md#keys-in-the-database): the sidecar then logs a warning"},
	"state.postgres":             {server, "as `state.postgresql`"},
	"state.postgresql":           {server, "PostgreSQL. Keys must not contain NUL. Only `v1` has queries. See [tables and privileges](state.md#postgresql-cockroachdb-and-mysql)"},
	"state.redis":                {server + ": standalone, Sentinel and Redis Cluster; queries only against a mock", "on Redis Cluster, all keys of an app's transaction must be in the same hash slot; [actors](actors.md#redis-cluster) and workflows have no such limit. A write with strong consistency fails if [the replicas](../guide/state.md#guarantees) do not confirm it"},
	"state.sqlite":               {local, "`dapr init` installs it as `statestore`"},
	"state.sqlserver":            {"a mock server that checks the writes and executes no SQL", "first-write operations take an application lock, which was checked only against the mock. Dapr's sidecars do not take it. Keys must not end with a space. With the server's default collation, keys that differ only in case are the same key. v1 stores a value that is not UTF-8 in base64 after `dapr-base64-v1:`, which Dapr does not decode"},
}

// What the capabilities of state stores are called on the page.
var capabilityNames = map[string]string{"ETAG": "ETags", "TRANSACTIONAL": "transactions", "TTL": "expiry"}

var table = regexp.MustCompile(`(?s)(<!-- table: ([a-z]+) -->\n).*?(<!-- end -->)`)

// components writes the tables of the page, and keeps the text around them.
func components(root fs.FS) ([]byte, error) {
	page, err := fs.ReadFile(root, componentsPage)
	if err != nil {
		return nil, err
	}
	missing := make(map[string]bool)
	for _, c := range catalog.All() {
		missing[category(c)] = true
	}
	page = table.ReplaceAllFunc(page, func(old []byte) []byte {
		parts := table.FindSubmatch(old)
		delete(missing, string(parts[2]))
		return slices.Concat(parts[1], componentTable(string(parts[2])), parts[3])
	})
	for name := range missing {
		return nil, fmt.Errorf("%s has no table %s: add the line <!-- table: %[2]s --> and the line <!-- end -->", componentsPage, name)
	}
	return page, nil
}

func category(c catalog.Component) string {
	name, _, _ := strings.Cut(c.Type, ".")
	return name
}

func componentTable(of string) []byte {
	var b bytes.Buffer
	row := func(cells ...string) { fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | ")) }
	feature := map[string]string{"bindings": "operations", "state": "features"}[of]
	header := []string{"type", "version", "tested against", "notes"}
	if feature != "" {
		header = slices.Insert(header, 2, feature)
	}
	b.WriteString("\n")
	row(header...)
	b.WriteString(strings.Repeat("|---", len(header)) + "|\n")
	all := catalog.All()
	for i := 0; i < len(all); i++ {
		c := all[i]
		if category(c) != of {
			continue
		}
		versions := []string{c.Version}
		for i+1 < len(all) && all[i+1].Type == c.Type {
			i++
			versions = append(versions, all[i].Version)
		}
		known := experiences[c.Type]
		cells := []string{"`" + c.Type + "`", strings.Join(versions, ", "), cmp.Or(known.tested, never), cmp.Or(known.notes, c.Title)}
		if feature != "" {
			names := make([]string, len(c.Capabilities))
			for i, name := range c.Capabilities {
				names[i] = cmp.Or(capabilityNames[name], "`"+name+"`")
			}
			cells = slices.Insert(cells, 2, strings.Join(names, ", "))
		}
		row(cells...)
	}
	b.WriteString("\n")
	return b.Bytes()
}
