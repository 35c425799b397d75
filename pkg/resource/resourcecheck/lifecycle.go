package resourcecheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

const lifecycleField = "spec.workflow.lifecycleEvents"

// checkLifecycleEvents checks that the apps of a Configuration can publish its lifecycle events, and that these start no loop.
func (c *checker) checkLifecycleEvents(config *resource.Configuration) {
	events := config.Spec.Workflow.LifecycleEvents
	if events.Topic == "" {
		return
	}
	for _, app := range c.readersOf(config.Head()) {
		c.checkTopic(config.Head(), lifecycleField+".topic", app, events.PubsubName, events.Topic, publishing, false)
		names := slices.Sorted(maps.Keys(c.componentsOf(app, "pubsub")))
		isDefault := !app.HasPaths && len(names) == 0 && isDefaultComponent("pubsub", events.PubsubName)
		if !isDefault && !slices.Contains(names, events.PubsubName) {
			c.warning(config.Head(), lifecycleField+".pubsubname", "no file gives %s a pubsub component %q, so the events would wait%s",
				app.name(), events.PubsubName, c.componentHint(app, "pubsub", events.PubsubName))
		}
		c.checkLifecycleLoops(config, app)
	}
}

// flow is a workflow of an app that has a Configuration.
type flow struct {
	config    *resource.Configuration
	app, name string
}

// checkLifecycleLoops warns of a workflow whose lifecycle events start it again, also through other workflows and apps.
func (c *checker) checkLifecycleLoops(config *resource.Configuration, app *App) {
	for _, s := range resource.Select[*resource.Subscription](c.Resources) {
		for i, rule := range s.Spec.Routes.Rules {
			if rule.StartWorkflow == nil || !app.Loads(s.Head()) {
				continue
			}
			start := flow{config, app.ID, rule.StartWorkflow.Name}
			loop := loopThrough(start, c.flowsAfter)
			if loop != nil && slices.Contains(startedBy(s, loop[len(loop)-2]), start.name) {
				c.warning(s.Head(), fmt.Sprintf("spec.routes.rules[%d].startWorkflow", i),
					"the lifecycle events of the workflow %q can start it again, without end: list only other workflows in %s.workflows, at %s, or test event.data.workflowName in the rule's match",
					start.name, lifecycleField, config.At(lifecycleField))
			}
		}
	}
}

// flowsAfter returns the workflows that the lifecycle events of one may start, in the apps that have a Configuration.
func (c *checker) flowsAfter(from flow) (next []flow) {
	for _, s := range resource.Select[*resource.Subscription](c.Resources) {
		names := startedBy(s, from)
		for _, config := range resource.Select[*resource.Configuration](c.Resources) {
			for _, app := range c.readersOf(config.Head()) {
				// Without a run file, nothing says which Configuration the subscriber has.
				known := app.ID != "" || config == from.config
				for _, name := range names {
					if known && app.Loads(s.Head()) {
						next = append(next, flow{config, app.ID, name})
					}
				}
			}
		}
	}
	return next
}

// startedBy returns the workflows that the lifecycle events of one may start through a Subscription.
func startedBy(s *resource.Subscription, from flow) (known []string) {
	events, appID, workflow := from.config.Spec.Workflow.LifecycleEvents, from.app, from.name
	subscribed := s.Spec.PubsubName == events.PubsubName && s.Spec.Topic == events.Topic
	if !subscribed || len(events.Workflows) > 0 && !slices.Contains(events.Workflows, workflow) {
		return nil
	}
	types := events.Types
	if len(types) == 0 {
		types = workflowapi.LifecycleTypes()
	}
	for _, eventType := range types {
		data := map[string]any{"workflowName": workflow}
		sample := map[string]any{"type": workflowapi.LifecyclePrefix + strings.ToLower(eventType), "data": data}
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
	compiled, _ := pubsubrule.Compile(rule) // checkSubscription reports the mistakes.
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
