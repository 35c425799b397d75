package simulation

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
)

// routes returns the route of each kind of topic to which an app subscribes.
func (s settings) routes() map[string]string {
	routes := map[string]string{}
	if s.has(events) || s.has(delayedEvents) {
		routes[appTopic] = `{default: /event/app}`
		routes[appRetryTopic] = `{default: /event/app-retry}`
		routes[releasedTopic] = `{default: /event/` + releasedTopic + `}`
	}
	if s.has(targets) {
		routes[startTopic] = routeByWorkflow(`startWorkflow: {name: NAME, id: event.data.id, input: event.data.input}`)
	}
	if s.has(targets) && s.has(raisedEvents) {
		routes[raiseTopic] = `{rules: [{raiseEvent: {name: signal, id: event.data.id, input: event.data.input}}]}`
	}
	if s.hasActors() {
		routes[sharedTopic] = sharedRoute
	}
	if s.has(limitedTopics) {
		routes[limitedTopic] = `{default: /event/limited}`
	}
	if s.has(raiseOrStart) {
		routes[entityTopic] = routeByWorkflow(entityTarget)
	}
	if s.has(targets) && s.hasActors() {
		routes[actorTopic] = `{rules: [{invokeActor: {type: Actor-APP, method: handle, id: event.data.id}}]}`
		routes[actorRetryTopic] = routes[actorTopic]
	}
	return routes
}

// The kinds of an app's topics.
const (
	appTopic       = "app"
	startTopic     = "start"
	raiseTopic     = "raise"
	actorTopic     = "actor"
	deadTopic      = "dead"
	lifecycleTopic = "lifecycle"
	// The subscriptions of these two have no dead-letter topic, so a failed event returns to the broker.
	appRetryTopic   = "app-retry"
	actorRetryTopic = "actor-retry"
)

func hasDeadLetters(kind string) bool {
	return kind != appRetryTopic && kind != actorRetryTopic && kind != limitedTopic
}

// writeResources writes the Configuration and the resources of an app into its directory, and declares its queues.
func (a *app) writeResources() error {
	s := a.world.settings
	workflow := maps.Clone(s.workflow)
	if s.has(lifecycle) {
		workflow["lifecycleEvents"] = map[string]string{"pubsubname": "broker", "topic": a.topic(lifecycleTopic)}
	}
	// A watcher of files would keep virtual time from advancing.
	configuration := document("v1alpha1", "Configuration", "settings",
		`{features: [{name: HotReload, enabled: false}], metrics: {enabled: false}, nameResolution: {component: model, configuration: {backends: "${POD_NAME}"}}, workflow: %s}`,
		toJSON(workflow))

	storeType := "state.model"
	if s.indexed {
		storeType = "state.indexed-model"
	}
	const component = `{type: %s, version: v1, metadata: [{name: backends, value: "{podName}"}, %s]}`
	storeSettings := `{name: actorStateStore, value: "true"}`
	if s.declaresPool {
		storeSettings += fmt.Sprintf(`, {name: maxInFlight, value: "%d"}`, s.connections)
	}
	resources := a.world.withEncryption(document("v1alpha1", "Component", "store", component, storeType, storeSettings)) +
		document("v1alpha1", "Component", "broker", component, "pubsub.model", "{name: consumerID, value: "+a.name()+"}")
	if s.eventRetries > 0 {
		resources += document("v1alpha1", "Resiliency", "events",
			`{policies: {retries: {few: {duration: 1s, maxRetries: %d}}}, targets: {components: {broker: {inbound: {retry: few}}}}}`, s.eventRetries)
	}
	for kind, route := range s.routes() {
		route = strings.ReplaceAll(route, "APP", a.id)
		deadLetters := ""
		if hasDeadLetters(kind) {
			deadLetters = a.topic(deadTopic)
		}
		resources += document("v2alpha1", "Subscription", kind, `{pubsubname: broker, topic: %s, deadLetterTopic: %q, routes: %s, metadata: %s}`,
			a.topic(kind), deadLetters, route, metadataOf(kind)) +
			"scopes: [" + a.id + "]\n"
		a.world.broker.declare(a.topic(kind), a.name())
	}
	return errors.Join(
		os.MkdirAll(a.resourcesPath(), 0o700),
		os.WriteFile(a.configurationPath(), []byte(configuration), 0o600),
		os.WriteFile(filepath.Join(a.resourcesPath(), "all.yaml"), []byte(resources), 0o600))
}

func (a *app) resourcesPath() string { return filepath.Join(a.world.directory, a.name()) }

func (a *app) configurationPath() string { return a.resourcesPath() + ".yaml" }

func document(version, kind, name, spec string, args ...any) string {
	return fmt.Sprintf("---\napiVersion: dapr.io/%s\nkind: %s\nmetadata: {name: %s}\nspec: %s\n", version, kind, name, fmt.Sprintf(spec, args...))
}
