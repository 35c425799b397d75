package lint_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func document(kind, name, rest string) string {
	version := "v1alpha1"
	if kind == "Subscription" {
		version = "v2alpha1"
	}
	return "---\napiVersion: dapr.io/" + version + "\nkind: " + kind + "\nmetadata: {name: " + name + "}\n" + rest + "\n"
}

func TestReferences(t *testing.T) {
	subscribe := func(pubsub, topic, deadLetters, scopes string) string {
		return document("Subscription", topic, "spec: {pubsubname: "+pubsub+", topic: "+topic+", deadLetterTopic: '"+deadLetters+"', routes: {default: /e}}\nscopes: ["+scopes+"]")
	}
	vault := func(name, needs string) string {
		return "---\n" + component(name, "secretstores.local.env", "[{name: prefix, secretKeyRef: {name: p}}]", "auth: {secretStore: "+needs+"}\n")
	}
	broker := func(settings string) string {
		return "---\n" + component("own", "pubsub.in-memory", "["+settings+"]", "")
	}
	policies := func(targets string) string {
		return document("Resiliency", "r", "spec: {policies: {timeouts: {t: 1d}}, targets: {"+targets+"}}")
	}
	for _, tt := range []struct{ name, resources, config, want string }{
		{name: "a broker", resources: subscribe("bus", "orders", "failed", "shop") + subscribe("bus", "failed", "", "")},
		{name: "no broker", resources: subscribe("buss", "orders", "", "shop"), want: `spec.pubsubname: no file gives the app shop a pubsub component "buss", so it would get no events; did you mean bus?`},
		{name: "a store as broker", resources: subscribe("store", "orders", "", ""), want: `a pubsub component "store"`},
		{name: "the broker of another app", resources: subscribe("bus", "orders", "", "shop, mail"), want: `the app mail does not load the pubsub component "bus", at r/a.yaml:3`},
		{name: "a forbidden topic", resources: broker("{name: subscriptionScopes, value: shop=a}") + subscribe("own", "orders", "", "shop"), want: `does not let the app shop subscribe to "orders"`},
		{name: "the broker chooses the subscribers", resources: broker("{name: subscriptionScopes, value: shop=a}") + subscribe("own", "orders", "", "")},
		{name: "a forbidden dead-letter topic", resources: broker("{name: allowedTopics, value: orders}") + subscribe("own", "orders", "failed", "shop"), want: `does not let the app shop publish to "failed"`},
		{name: "an app in topic scopes", resources: broker("{name: publishingScopes, value: 'shop=a; mial=b;'}"), want: `no run file has an app "mial"; did you mean mail?`},
		{name: "dead letters in a loop", resources: subscribe("bus", "a", "b", "") + subscribe("bus", "b", "c", "") + subscribe("bus", "c", "a", ""), want: "a → b → c → a"},
		{name: "secret stores in a loop", resources: vault("a", "b") + vault("b", "a"), want: "none can start: a → b → a"},
		{name: "an outbox", resources: component("o", "state.in-memory", "[{name: outboxPublishPubsub, value: bs}, {name: outboxPublishTopic, value: t}]", ""), want: `"bs", so transactions would fail`},
		{name: "targets", resources: policies("components: {store: {outbound: {timeout: t}}}, apps: {mail: {timeout: t}, bank: {timeout: t}, a.other: {timeout: t}}") +
			document("HTTPEndpoint", "bank", "spec: {baseUrl: 'http://localhost:1'}")},
		{name: "a component as target", resources: policies("components: {stor: {outbound: {timeout: t}}}"), want: `a component "stor", so these policies have no effect; did you mean store?`},
		{name: "an app as target", resources: policies("apps: {shopp: {timeout: t}}"), want: `spec.targets.apps.shopp: no run file has an app "shopp"; did you mean shop?`},
		{name: "an endpoint's secrets", resources: document("HTTPEndpoint", "bank", "spec: {baseUrl: 'http://localhost:1', headers: [{name: a, secretKeyRef: {name: b}}]}\nauth: {secretStore: vault}"), want: `"vault", so its secrets cannot be read`},
		{name: "a caller of workflows", resources: document("WorkflowAccessPolicy", "p", "spec: {rules: [{callers: [{appID: mial}], activities: [{name: a}]}]}"), want: `spec.rules[0].callers[0].appID: no run file has an app "mial"`},
		{name: "a hook", resources: document("MCPServer", "m", "spec: {endpoint: {sse: {url: 'http://localhost:1'}}, middleware: {beforeCallTool: [{workflow: {workflowName: w, appID: mial}}]}}"), want: `no run file has an app "mial"`},
		{name: "secret scopes", config: "secrets: {scopes: [{storeName: vault, defaultAccess: deny}]}", want: `"vault", so this restricts nothing`},
		{name: "a caller", config: "accessControl: {defaultAction: deny, policies: [{appId: mial, trustDomain: public, namespace: default}]}", want: `no run file has an app "mial"`},
		{name: "a caller of another namespace", config: "mtls: {enabled: true}, accessControl: {defaultAction: deny, policies: [{appId: bank, trustDomain: public, namespace: pay}]}"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := check(t, map[string]string{
				"r/a.yaml":  component("bus", "pubsub.in-memory", "[]", "scopes: [shop]\n---\n") + component("store", "state.in-memory", "[]", ""),
				"r/b.yaml":  tt.resources,
				"c.yaml":    document("Configuration", "c", "spec: {"+tt.config+"}"),
				"dapr.yaml": "version: 1\ncommon: {resourcesPaths: [r], configFilePath: c.yaml}\napps:\n- {appID: shop, appPort: 0, appDirPath: ., command: [a]}\n- {appID: mail, appPort: 0, appDirPath: ., command: [a]}\n",
			})
			if tt.want == "" {
				assert.Empty(t, got)
			}
			assert.Contains(t, got, tt.want)
		})
	}
	assert.Empty(t, check(t, map[string]string{"s.yaml": subscribe("bus", "orders", "", "shop")}), "a single file")
}

func TestOwnResourcesHideThoseInTheAppsDirectory(t *testing.T) {
	with := func(own string) string {
		return check(t, map[string]string{
			".dapr/resources/b.yaml": component("pubsub", "pubsub.in-memory", "[]", ""),
			"store/s.yaml":           component("store", "state.in-memory", "[]", ""),
			"dapr.yaml":              "version: 1\napps: [{appID: shop, appPort: 0, appDirPath: ., resourcesPaths: [" + own + "]}]\n",
		})
	}
	assert.Regexp(t, `^warning: dapr.yaml: apps\[0]: no app loads the resources in .*resources, because`, with("store"))
	assert.Empty(t, with("store, .dapr/resources"))
	assert.Empty(t, with(""))
}

func TestTheDefaultBrokerIsNamedWithoutARunFile(t *testing.T) {
	assert.Contains(t, check(t, map[string]string{
		"b.yaml": component("events", "pubsub.in-memory", "[]", ""),
		"s.yaml": document("Subscription", "s", "spec: {pubsubname: pubsub, topic: t, routes: {default: /e}}"),
	}), "to use the default component, add ~/.dapr/components")
}

func TestTheDefaultStateStoreIsNotOfferedAsABroker(t *testing.T) {
	got := check(t, map[string]string{
		"b.yaml": component("events", "pubsub.in-memory", "[]", ""),
		"s.yaml": document("Subscription", "s", "spec: {pubsubname: statestore, topic: t, routes: {default: /e}}"),
	})
	assert.Contains(t, got, `a pubsub component "statestore", so it would get no events`)
	assert.NotContains(t, got, "default component")
}

func TestOwnResourcesHideTheBroker(t *testing.T) {
	with := func(common, own string) string {
		return check(t, map[string]string{
			"shared/b.yaml": component("pubsub", "pubsub.in-memory", "[]", ""),
			"events/s.yaml": document("Subscription", "s", "spec: {pubsubname: pubsub, topic: t, routes: {default: /e}}"),
			"store/s.yaml":  component("store", "state.in-memory", "[]", ""),
			"dapr.yaml":     "version: 1\ncommon: {resourcesPaths: [" + common + "]}\napps: [{appID: shop, appPort: 0, appDirPath: ., resourcesPaths: [" + own + "]}]\n",
		})
	}
	assert.Contains(t, with("shared", "events"), `the app shop does not load the pubsub component "pubsub"`)
	assert.Regexp(t, `^warning: dapr.yaml: common: no app loads the resources in .*shared, because`, with("shared", "store"))
	assert.Empty(t, with("shared", "events, shared"))
	assert.Empty(t, with("shared, events", ""))

	got := check(t, map[string]string{
		"c.yaml":        document("Configuration", "c", "spec: {workflow: {lifecycleEvents: {pubsubname: pubsub, topic: flows}}}"),
		"events/s.yaml": document("Subscription", "s", "spec: {pubsubname: pubsub, topic: t, routes: {default: /e}}"),
		"dapr.yaml":     "version: 1\napps: [{appID: shop, appPort: 0, appDirPath: ., resourcesPath: events, configFilePath: c.yaml}]\n",
	})
	assert.Contains(t, got, "so it would get no events; to use the default component, add ~/.dapr/components")
	assert.Contains(t, got, "so the events would wait")
}

func TestLifecycleEventsInALoopOfTwoApps(t *testing.T) {
	files := map[string]string{
		"r/b.yaml":  component("bus", "pubsub.in-memory", "[]", "---\n") + component("s", "state.in-memory", `[{name: actorStateStore, value: "true"}]`, ""),
		"dapr.yaml": "version: 1\ncommon: {resourcesPaths: [r]}\napps:\n",
	}
	for id, other := range map[string]string{"shop": "mail", "mail": "shop"} {
		files["dapr.yaml"] += "- {appID: " + id + ", appDirPath: ., configFilePath: " + id + ".yaml, command: [a]}\n"
		files[id+".yaml"] = document("Configuration", id, "spec: {workflow: {lifecycleEvents: {pubsubname: bus, topic: "+id+"}}}")
		files["r/"+id+".yaml"] = document("Subscription", id, "spec: {pubsubname: bus, topic: "+other+", routes: {rules: [{startWorkflow: {name: audit}}]}}\nscopes: ["+id+"]")
	}
	assert.Equal(t, 2, strings.Count(check(t, files), `the lifecycle events of the workflow "audit" can start it again`))
	delete(files, "r/mail.yaml")
	assert.Empty(t, check(t, files))
}
