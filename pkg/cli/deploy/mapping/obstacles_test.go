package mapping_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
)

// withApps returns a project whose apps have the given fields, beside a directory, resources and an image.
func withApps(entries ...string) files {
	text := "version: 1\ncommon: {resourcesPaths: [resources]}\napps:\n"
	for _, entry := range entries {
		text += "- {appDirPath: ., containerImage: 'app:1', " + entry + "}\n"
	}
	return files{"dapr.yaml": text}
}

// withResources returns a project with one server, which loads the documents.
func withResources(documents ...string) files {
	return plus(withApps("appID: orders, appPort: 0"), "resources/a.yaml", strings.Join(documents, ""))
}

func withConfiguration(given files, spec string) files {
	given["dapr.yaml"] = strings.Replace(given["dapr.yaml"], "common: {", "common: {configFilePath: config.yaml, ", 1)
	return plus(given, "config.yaml", document("Configuration", "{name: c}", spec))
}

func plus(given files, name, text string) files {
	given[name] = text
	return given
}

func document(kind, metadata, spec string) string {
	version := "v1alpha1"
	if kind == "Subscription" {
		version = "v2alpha1"
	}
	return "---\napiVersion: dapr.io/" + version + "\nkind: " + kind + "\nmetadata: " + metadata + "\nspec: " + spec + "\n"
}

func redisAt(name, typ, host string) string {
	return component(name, typ, `{name: redisHost, value: "`+host+`"}`)
}

func postgresAt(name, typ, connection string) string {
	return component(name, typ, `{name: connectionString, value: "`+connection+`"}`)
}

var localBroker = component("pubsub", "pubsub.jetstream", `{name: natsURL, value: "local://broker"}, {name: name, value: "{namespace}"}`)

var (
	advice       = regexp.MustCompile(`--set (\S+=[^\s,;]+)`)
	placeholders = strings.NewReplacer("VALUE", "https://server.example", "PATH", "/volume", "SECRET", "mine", "IMAGE", "stack:1", "HOST:PORT", "cache.example:6379")
)

// Each obstacle that names values goes away with them.
func TestObstacles(t *testing.T) {
	endpoint := document("HTTPEndpoint", "{name: pay}", `{baseUrl: "http://[::1]:9101"}`)
	for want, given := range map[string]files{
		`write "appID: order-api"`:        withApps("appID: Order_API", "appID: web"),
		"apps.a.replicas=0":               withApps("appID: a, appPort: 0", "appID: b, dependsOn: {a: completed}"),
		"remove c from its dependsOn":     withApps("appID: a, dependsOn: [c]", "appID: b, dependsOn: {a: completed}", "appID: c"),
		`has "restart: no" and no port`:   withApps("appID: a, restart: no"),
		"the entries of the app a differ": withApps("appID: a", "appID: a, env: {A: b}"),
		"createService, but no appPort":   withApps("appID: a, createService: true"),
		"listens on 3501":                 withApps("appID: a, appPort: 3501"),
		"listens on 50001":                withApps("appID: a, appPort: 50001, appProtocol: grpc"),

		"needs the extension pgvector":    withResources(postgresAt("c", "vector.sqlite", "v.db")),
		"the type binarystore.aws.s3":     withResources(component("c", "binarystore.localstorage", "{name: rootPath, value: files}")),
		"components.c.podLocalData=true":  withResources(component("c", "pubsub.in-memory", "")),
		"names a file of this machine":    withResources(component("c", "crypto.dapr.localstorage", "{name: path, value: keys}")),
		"rename the Component to mystore": withResources(postgresAt("myStore", "state.sqlite", "s.db")),
		"did you mean scopes":             withResources(component("c", "bindings.http", `{name: url, value: "http://a.example"}`) + "scope: [a]\n"),
		"a.yaml:":                         withResources("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: c}\n"),
		"did you mean maxAttempts":        withConfiguration(withResources(), "{workflow: {activityRetries: [{maxAttempt: 3}]}}"),
		"runs a program":                  withResources(document("MCPServer", "{name: m}", "{endpoint: {stdio: {command: x}}}")),
		"rename one of them": {
			"dapr.yaml": withApps("appID: a, resourcesPaths: [a]", "appID: b, resourcesPaths: [b]")["dapr.yaml"],
			"a/c.yaml":  redisAt("c", "state.redis", "localhost:6379"), "b/c.yaml": redisAt("c", "state.redis", "localhost:6380"),
		},

		"brokers of the Component c names this machine":  withResources(component("c", "pubsub.kafka", `{name: brokers, value: "a.example:9092,0.0.0.0:9092"}`)),
		"components.c.settings.connectionString=VALUE":   withResources(postgresAt("c", "pubsub.rabbitmq", "amqp://me:hunter2@host.docker.internal")),
		"connectionString of the Component v names this": withResources(postgresAt("v", "vector.postgresql", "host=localhost password=hunter2")),
		"components.pay.settings.baseUrl=VALUE":          withResources(endpoint),
		"components.m.settings.url=VALUE":                withResources(document("MCPServer", "{name: m}", `{endpoint: {sse: {url: "http://tools.localhost/sse"}}}`)),
		"needs Redis with JSON and search":               withResources(component("c", "state.redis", `{name: redisHost, value: localhost}, {name: queryIndexes, value: "[]"}`)),

		"components.cache.settings.redisDB=1":  withResources(redisAt("cache", "state.redis", "localhost:6380"), redisAt("orders", "state.redis", "localhost:6379")),
		"components.third.settings.redisDB=2":  withResources(redisAt("a", "lock.redis", ":6379"), redisAt("b", "lock.redis", "localhost:1"), redisAt("third", "lock.redis", "localhost:2")),
		"components.pubsub.settings.redisDB=1": withResources(localBroker, redisAt("events", "pubsub.redis", "localhost:6379")),
		"uses the database two on port 5432":   withResources(postgresAt("a", "state.postgresql", "host=localhost dbname=one"), postgresAt("b", "state.postgres", "postgres://me:hunter2@127.0.0.1/two")),
		"components.a--b.settings.tablePrefix": withResources(postgresAt("a.b", "state.sqlite", "1.db"), postgresAt("a--b", "state.sqlite", "2.db")),

		"reads the variable DATABASE, but nothing gives it": withResources(component("c", "state.postgresql", "{name: connectionString, envRef: DATABASE}")),
		"reads the variable MY_KEY, but nothing gives it": withResources(component("env", "secretstores.local.env", "{name: prefix, value: MY_}"),
			component("c", "bindings.http", "{name: url, secretKeyRef: {name: KEY}}")+"auth: {secretStore: env}\n"),
		"cannot carry its value": plus(withApps("appID: a, env: {URL: 'a,b=hunter2'}"), "resources/a.yaml", component("c", "bindings.http", "{name: url, envRef: URL}")),

		"has a wildcard and orderedBy": withResources(localBroker,
			document("Subscription", "{name: s}", `{pubsubname: pubsub, topic: "orders.*", routes: {default: /}, metadata: {orderedBy: subject}}`)),
		"has no store for them": withResources(localBroker,
			document("Subscription", "{name: s}", "{pubsubname: pubsub, topic: t, routes: {rules: [{startWorkflow: {name: w}}]}}")),
	} {
		_, err := project(t, given)
		if !assert.ErrorContains(t, err, want) {
			continue
		}
		assert.NotContains(t, err.Error(), "hunter2")
		var set []string
		for _, match := range advice.FindAllStringSubmatch(err.Error(), -1) {
			set = append(set, placeholders.Replace(match[1]))
		}
		if len(set) > 0 {
			_, err = project(t, given, set...)
			assert.NoError(t, err, want)
		}
	}
	_, err := project(t, withResources(endpoint))
	assert.NotContains(t, err.Error(), "secret", "an endpoint cannot take its URL from one")
}

func TestAWildcardCannotFollowTheNamespace(t *testing.T) {
	given := withResources(localBroker, document("Subscription", "{name: s}", `{pubsubname: pubsub, topic: "*.paid", routes: {default: /}}`))
	_, err := project(t, given, "redis.host=cache:6379")
	assert.ErrorContains(t, err, "begins with a wildcard")
	_, err = project(t, given, "redis.host=cache:6379", "redis.keyPrefixes.pubsub=none")
	assert.NoError(t, err)
}

func TestAllObstaclesAreReportedAtOnce(t *testing.T) {
	given := plus(withApps("appID: Web", "appID: b, appPort: 3500"), "resources/a.yaml", component("Bus", "pubsub.kafka", "{name: brokers, value: localhost}"))
	given["dapr.yaml"] += "name: My Shop\n"
	_, err := project(t, given)
	require.Error(t, err)
	assert.Len(t, strings.Split(err.Error(), "\n"), 4, err)
}

func TestValuesForComponentsHaveTheirEffect(t *testing.T) {
	given := withResources(redisAt("carts", "state.redis", "localhost:6379"))
	for value, want := range map[string]string{
		"components.cart.settings.redisDB=1":          "did you mean carts",
		"components.carts.settings.redisDatabase=1":   "has no such setting",
		"components.carts.settings.redisPassword=abc": "the deployment chooses this setting",
	} {
		_, err := project(t, given, value)
		assert.ErrorContains(t, err, want)
	}
	p, err := project(t, given, "components.carts.settings.redisHost=host.docker.internal:6379")
	require.NoError(t, err)
	assert.Empty(t, p.Values.Redis.Components)
	assert.Contains(t, render(t, p), "host.docker.internal:6379")
}

func TestWhatDiffersIsNamed(t *testing.T) {
	const binding = `{type: bindings.http, metadata: [{name: url, value: "http://a.example"}]}`
	isolated := withResources(document("Component", "{name: c, namespace: bank}", binding))
	isolated["dapr.yaml"] += "isolated: true\n"
	for want, given := range map[string]files{
		"purpose: unknown field":                    withResources(document("Component", "{name: c}", binding) + "purpose: mail\n"),
		"a.yaml:1: the Ingress front is left out":   withResources("{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: front}}"),
		"the Secret key is left out":                withResources("{apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: Secret, metadata: {name: key}}]}"),
		"its scopes name no app":                    withResources(document("Component", "{name: c}", binding) + "scopes: [order]\n"),
		"do not load the namespace bank":            isolated,
		"no app names its file in configFilePath":   withResources(document("Configuration", "{name: c}", "{}")),
		"redisHost of the Component c names a host": withResources(redisAt("c", "state.redis", "redis:6379")),
		"has no setting maxDeliver":                 withResources(strings.Replace(localBroker, "{name: name,", "{name: maxDeliver, value: 3}, {name: name,", 1)),
		"a and b share the table state":             withResources(postgresAt("a", "state.sqlite", "s.db"), postgresAt("b", "state.sqlite", "./s.db")),
		"none of the tables of this machine":        withResources(postgresAt("sql", "bindings.postgresql", "host=localhost")),
		"none of your shell's variables":            withResources(component("env", "secretstores.local.env", "")),
		"the project has no Component bus":          withResources(document("Subscription", "{name: s}", "{pubsubname: bus, topic: t, routes: {default: /}}")),
		"the project has no store for them":         withConfiguration(withResources(), "{workflow: {activityRetries: [{maxAttempts: 3}]}}"),
		"the name resolution sqlite":                withConfiguration(withResources(), "{nameResolution: {component: sqlite}}"),
		"defaultAction is allow":                    withConfiguration(withResources(), "{accessControl: {defaultAction: allow}}"),
		"The app script has no port":                withApps("appID: script"),
		"The app ChatApp has the ID chatapp":        withApps("appID: ChatApp, appPort: 0"),
		"appChannelAddress of the app a":            withApps("appID: a, appPort: 1, appChannelAddress: 10.0.0.7"),
		"The variable STOCK of the app a":           withApps("appID: a, appPort: 1, env: {STOCK: 'http://me:hunter2@localhost:5002'}"),
		"The variable DB_HOST of the app a names t": withApps("appID: a, appPort: 1, env: {DB_HOST: localhost}"),
		"The variable DB_HOST of the app a names a": withApps("appID: a, appPort: 1, env: {DB_HOST: db}"),
		"replace it through the deployed Secret":    plus(withApps("appID: a, appPort: 1, envFile: .env"), ".env", "DB=127.0.0.1:5432/hunter2\n"),
		"comes from the secret db": plus(withResources(component("vault", "secretstores.local.file", "{name: secretsFile, value: s.json}"),
			component("c", "state.redis", "{name: redisHost, secretKeyRef: {name: db}}")+"auth: {secretStore: vault}\n"), "s.json", `{"db": "localhost:6379"}`),
	} {
		p, err := project(t, given)
		require.NoError(t, err, want)
		assert.Contains(t, strings.Join(p.Warnings, "\n"), want)
		assert.NotContains(t, strings.Join(p.Warnings, "\n"), "hunter2")
	}
}

func TestHealthyProjectsHearNothing(t *testing.T) {
	for name, given := range map[string]files{
		"categories that share no keys": withResources(localBroker, redisAt("a", "state.redis", "localhost:6379"), redisAt("b", "lock.redis", "localhost:6380")),
		"two names of one Redis":        withResources(redisAt("a", "state.redis", "localhost:6379"), redisAt("b", "state.redis", "host.docker.internal")),
		"two stores in one database":    withResources(postgresAt("a", "state.postgresql", "host=localhost dbname=x"), postgresAt("b", "state.postgresql", "postgresql://localhost:5432/x")),
		"a network in a policy":         withResources(component("c", "middleware.http.opa", `{name: rego, value: "net.cidr_contains(0.0.0.0/0, 127.0.0.0/8)"}`)),
		"a login before a host":         withResources(postgresAt("c", "pubsub.rabbitmq", "amqp://guest:1234@broker.example:5672")),
		"an unused address": withResources(document("Component", `{name: c, annotations: {dapr.io/pod-local-data: "true"}}`,
			"{type: state.in-memory, metadata: [{name: redisHost, value: localhost}]}")),
		"its own addresses":      withApps("appID: a, appPort: 80, env: {HOST: localhost, BIND: '0.0.0.0:81', SELF: 'http://localhost:80', DAPR_HOST: 127.0.0.1, API: 'localhost:3500'}"),
		"a server that may exit": withApps("appID: a, appPort: 80, restart: no"),
		"a worker":               withApps("appID: a, restart: always"),
	} {
		p, err := project(t, given)
		assert.NoError(t, err, name)
		assert.Empty(t, p.Warnings, name)
	}
}

func TestComposeAcceptsCapitalsAndUnderscores(t *testing.T) {
	given := plus(withApps("appID: Order_API, appPort: 0", "appID: web, appPort: 0"), "resources/a.yaml",
		postgresAt("Store", "state.sqlite", "1.db")+postgresAt("store", "state.sqlite", "2.db"))
	p, err := read(t, writeShop(t, given), mapping.Options{Target: mapping.Compose})
	require.NoError(t, err)
	assert.Contains(t, p.Values.Apps, "Order_API")
	assert.NotEqual(t, settingsOf(t, p, "Store")["tablePrefix"], settingsOf(t, p, "store")["tablePrefix"])
	assert.Empty(t, configurationOf(t, p, "web").AccessControl.Policies)
}
