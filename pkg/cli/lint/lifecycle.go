package lint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/internal/pubsub/eventrule"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/topicscope"
	"github.com/hyperdapr/dapr/pkg/internal/workflow/lifecycletype"
	"github.com/hyperdapr/dapr/pkg/nearest"
	"github.com/hyperdapr/dapr/pkg/resource"
)

const lifecycleField = "spec.workflow.lifecycleEvents"

// lifecycleApp is an app that uses a Configuration with lifecycle events.
type lifecycleApp struct {
	// id is empty if no run file names the Configuration. The app then counts as loading every resource.
	id    string
	loads func(*resource.Header) bool
}

// checkLifecycleEvents checks that the apps of a Configuration can publish its lifecycle events, and that these start no loop.
func (c *checker) checkLifecycleEvents(config *resource.Configuration) {
	if config.Spec.Workflow.LifecycleEvents.Topic == "" {
		return
	}
	var apps []lifecycleApp
	for _, u := range c.uses {
		if u.config == realPath(config.Source.File) {
			apps = append(apps, lifecycleApp{u.app, func(h *resource.Header) bool { return c.loads(u, h) }})
		}
	}
	if len(apps) == 0 {
		apps = []lifecycleApp{{loads: func(*resource.Header) bool { return true }}}
	}
	for _, app := range apps {
		c.checkLifecycleTopic(config, app)
		c.checkLifecycleLoop(config, app)
	}
}

func (c *checker) checkLifecycleTopic(config *resource.Configuration, app lifecycleApp) {
	events := config.Spec.Workflow.LifecycleEvents
	var names []string
	for _, broker := range resource.Select[*resource.Component](c.resources) {
		if !strings.HasPrefix(strings.ToLower(broker.Spec.Type), "pubsub.") || !app.loads(broker.Head()) {
			continue
		}
		names = append(names, broker.Name())
		if broker.Name() == events.PubsubName && forbidsPublishing(broker, app.id, events.Topic) {
			c.problem(config.Head(), lifecycleField+".topic", "the pubsub %s, at %s, does not let %s publish to %q: change its allowedTopics, protectedTopics or publishingScopes",
				broker.Name(), broker.At("spec.metadata"), app.name(), events.Topic)
		}
	}
	// "dapr init" creates a component with the name pubsub.
	isDefault := len(names) == 0 && events.PubsubName == "pubsub"
	if !isDefault && !slices.Contains(names, events.PubsubName) {
		c.warning(config.Head(), lifecycleField+".pubsubname", "no file gives %s a pubsub component %q, so the events would wait%s",
			app.name(), events.PubsubName, nearest.Hint(events.PubsubName, names))
	}
}

func (a lifecycleApp) name() string {
	if a.id == "" {
		return "the app"
	}
	return "the app " + a.id
}

// forbidsPublishing reports whether it is certain that an app must not publish to a topic. appID may be empty.
func forbidsPublishing(broker *resource.Component, appID, topic string) bool {
	// The publishing scopes decide about a protected topic, but they are unknown if they come from a secret, or if the app is.
	unknown := false
	scopes := topicscope.Of(appID, func(name string) (string, bool) {
		i := slices.IndexFunc(broker.Spec.Metadata, func(p resource.NameValuePair) bool { return strings.EqualFold(p.Name, name) })
		if i < 0 {
			return "", false
		}
		value := broker.Spec.Metadata[i].Value
		unknown = unknown || name == "publishingScopes" && (value == nil || appID == "")
		if value == nil {
			return "", false
		}
		return string(*value), true
	})
	if unknown {
		scopes.Protected = nil
	}
	return !scopes.Allows(scopes.Publish, topic)
}

// checkLifecycleLoop warns of a workflow whose lifecycle events start it again, also through other workflows.
func (c *checker) checkLifecycleLoop(config *resource.Configuration, app lifecycleApp) {
	events := config.Spec.Workflow.LifecycleEvents
	for _, s := range resource.Select[*resource.Subscription](c.resources) {
		if s.Spec.PubsubName != events.PubsubName || s.Spec.Topic != events.Topic || !app.loads(s.Head()) {
			continue
		}
		for i, rule := range s.Spec.Routes.Rules {
			if rule.StartWorkflow == nil {
				continue
			}
			name := rule.StartWorkflow.Name
			reached := startedBy(s, events, app.id, name, nil)
			for next := 0; next < len(reached); next++ {
				reached = startedBy(s, events, app.id, reached[next], reached)
			}
			if slices.Contains(reached, name) {
				c.warning(s.Head(), fmt.Sprintf("spec.routes.rules[%d].startWorkflow", i),
					"the lifecycle events of the workflow %q can start it again, without end: list only other workflows in %s.workflows, at %s, or test event.data.workflowName in the rule's match",
					name, lifecycleField, config.At(lifecycleField))
			}
		}
	}
}

// startedBy appends to known the other workflows that the lifecycle events of one may start through a Subscription.
func startedBy(s *resource.Subscription, events resource.LifecycleEvents, appID, workflow string, known []string) []string {
	if len(events.Workflows) > 0 && !slices.Contains(events.Workflows, workflow) {
		return known
	}
	types := events.Types
	if len(types) == 0 {
		types = lifecycletype.All()
	}
	for _, eventType := range types {
		data := map[string]any{"workflowName": workflow}
		sample := map[string]any{"type": lifecycletype.Prefix + strings.ToLower(eventType), "data": data}
		if appID != "" {
			sample["source"] = appID
			data["appId"] = appID
		}
		for _, rule := range s.Spec.Routes.Rules {
			may, must := takes(rule, sample)
			if may && rule.StartWorkflow != nil && !slices.Contains(known, rule.StartWorkflow.Name) {
				known = append(known, rule.StartWorkflow.Name)
			}
			if must {
				break
			}
		}
	}
	return known
}

// takes reports whether a rule may take an event of which only some fields are known, and whether it must.
func takes(rule resource.Rule, event map[string]any) (may, must bool) {
	compiled, _ := eventrule.Compile(rule) // checkSubscription reports the mistakes.
	if compiled.Match == nil {
		return true, true
	}
	result, _, err := compiled.Match.Eval(map[string]any{"event": event})
	if err != nil {
		return true, false
	}
	matched, _ := result.Value().(bool)
	return matched, matched
}
