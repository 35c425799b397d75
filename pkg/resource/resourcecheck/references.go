package resourcecheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// A reference to something that no file has is a warning, because that may be in a cluster or in another project.

// anyApp stands for an app of which nothing is known. It counts as loading every resource.
var anyApp = &App{Loads: func(*resource.Header) bool { return true }}

func (a *App) name() string {
	if a.ID == "" {
		return "the app"
	}
	return "the app " + a.ID
}

func (a *App) speaksGRPC() bool { return strings.HasPrefix(strings.ToLower(a.Protocol), "grpc") }

// readersOf returns the apps that load a resource, and at least one.
func (c *checker) readersOf(h *resource.Header) []*App {
	apps := slices.DeleteFunc(slices.Clone(c.Apps), func(app *App) bool { return !app.Loads(h) })
	if len(apps) == 0 {
		for _, id := range h.Scopes {
			if c.scoped[id] == nil {
				c.scoped[id] = &App{ID: id, Loads: func(other *resource.Header) bool { return other.InScope(id) }}
			}
			apps = append(apps, c.scoped[id])
		}
	}
	if len(apps) == 0 {
		return []*App{anyApp}
	}
	return apps
}

// componentsOf returns the components of a category that an app loads, by name. An empty category means all.
func (c *checker) componentsOf(app *App, category string) map[string]*resource.Component {
	key := componentsKey{app, category}
	if found := c.components[key]; found != nil {
		return found
	}
	found := make(map[string]*resource.Component)
	for _, component := range resource.Select[*resource.Component](c.Resources) {
		own, _, _ := strings.Cut(component.Spec.Type, ".")
		if (category == "" || strings.EqualFold(own, category)) && app.Loads(component.Head()) {
			found[component.Name()] = component
		}
	}
	c.components[key] = found
	return found
}

// checkComponentName checks a field that names a component. Each app in the scopes of the resource needs it. Without
// scopes, one app is enough: apps share a directory, and ignore what concerns the components of others.
func (c *checker) checkComponentName(h *resource.Header, field, category, name, consequence string) {
	anywhere := c.componentsOf(anyApp, category)
	if name == "" || len(c.Apps) == 0 && len(anywhere) == 0 { // only a part of the files is checked
		return
	}
	apps := c.readersOf(h)
	lacking := slices.DeleteFunc(slices.Clone(apps), func(app *App) bool {
		loadsDefaults := !app.HasPaths && len(c.componentsOf(app, "")) == 0
		return c.componentsOf(app, category)[name] != nil || isDefaultComponent(category, name) && loadsDefaults
	})
	if len(lacking) == 0 || len(h.Scopes) == 0 && len(lacking) < len(apps) {
		return
	}
	if c.Sidecar != nil && len(h.Scopes) == 0 && c.Sidecar.Elsewhere(name) {
		return
	}
	app, kind := lacking[0], strings.TrimSpace(category+" component")
	if other := anywhere[name]; other != nil {
		c.warning(h, field, "%s does not load the %s %q, at %s, so %s: check its scopes and the app's resources paths", app.name(), kind, name, other.At("metadata.name"), consequence)
		return
	}
	c.warning(h, field, "no file gives %s a %s %q, so %s%s", app.name(), kind, name, consequence, c.componentHint(app, category, name))
}

// isDefaultComponent reports whether "dapr init" creates a component with this name. An empty category means any.
func isDefaultComponent(category, name string) bool {
	own, found := map[string]string{"pubsub": "pubsub", "statestore": "state"}[name]
	return found && (category == "" || category == own)
}

// componentHint returns the end of a message about a component that an app lacks, or "".
func (c *checker) componentHint(app *App, category, name string) string {
	hint := nearest.Hint(name, slices.Sorted(maps.Keys(c.componentsOf(app, category))))
	if hint == "" && c.Sidecar == nil && isDefaultComponent(category, name) {
		return "; to use the default component, add ~/.dapr/components to the app's resources paths"
	}
	return hint
}

// checkAppID checks a field that names an app, or one of the other names.
func (c *checker) checkAppID(h *resource.Header, field, id string, others ...string) {
	var known []string
	for _, app := range c.Apps {
		known = append(known, app.ID)
	}
	known = append(known, others...)
	if len(c.Apps) > 0 && id != "" && id != "*" && !slices.Contains(known, id) {
		c.warning(h, field, "no run file has an app %q%s", id, nearest.Hint(id, known))
	}
}

// topicUse is what an app does with a topic: the verb for messages, and the setting that restricts it.
type topicUse struct{ verb, scopes string }

var (
	publishing  = topicUse{"publish to", "publishingScopes"}
	subscribing = topicUse{"subscribe to", "subscriptionScopes"}
)

// checkTopic checks that a pubsub component lets an app use a topic.
func (c *checker) checkTopic(h *resource.Header, field string, app *App, pubsub, topic string, use topicUse, harmless bool) {
	if broker := c.componentsOf(app, "pubsub")[pubsub]; broker != nil && topic != "" && forbids(broker, app.ID, topic, use) {
		c.found(h, field, harmless, "the pubsub %s, at %s, does not let %s %s %q: change its allowedTopics, protectedTopics or %s",
			[]any{broker.Name(), broker.At("spec.metadata"), app.name(), use.verb, topic, use.scopes})
	}
}

// forbids reports whether it is certain that an app must not use a topic. appID may be empty.
func forbids(broker *resource.Component, appID, topic string, use topicUse) bool {
	// The scopes decide about a protected topic, but they are unknown if they come from a secret, or if the app is.
	unknown := false
	scopes := pubsubrule.TopicScopesOf(appID, func(name string) (string, bool) {
		value, field := setting(broker, name)
		unknown = unknown || name == use.scopes && field != "" && (value == "" || appID == "")
		return value, value != ""
	})
	if unknown {
		scopes.Protected = nil
	}
	if use == subscribing {
		return !scopes.Allows(scopes.Subscribe, topic)
	}
	return !scopes.Allows(scopes.Publish, topic)
}

// setting returns the value of a component's setting, which is empty if it comes from a secret or a variable. field is
// empty if there is no such setting.
func setting(component *resource.Component, name string) (value, field string) {
	for i, p := range component.Spec.Metadata {
		if !strings.EqualFold(p.Name, name) {
			continue
		}
		if p.Value != nil {
			value = string(*p.Value)
		}
		return value, fmt.Sprintf("spec.metadata[%d].value", i)
	}
	return "", ""
}

// checkAppIDs checks the names of apps in a resource.
func (c *checker) checkAppIDs(r resource.Resource) {
	h := r.Head()
	for i, id := range h.Scopes {
		c.checkAppID(h, fmt.Sprintf("scopes[%d]", i), id)
	}
	switch r := r.(type) {
	case *resource.Component:
		c.checkTopicScopes(r)
	case *resource.Configuration:
		for i, policy := range r.Spec.AccessControl.Policies {
			if policy.Namespace == "" || policy.Namespace == "default" {
				c.checkAppID(h, fmt.Sprintf("spec.accessControl.policies[%d].appId", i), policy.AppID)
			}
		}
	case *resource.Resiliency:
		c.checkTargetApps(r)
	case *resource.WorkflowAccessPolicy:
		for i, rule := range r.Access.Rules {
			for j, caller := range rule.Callers {
				c.checkAppID(h, fmt.Sprintf("spec.rules[%d].callers[%d].appID", i, j), caller.AppID)
			}
		}
	case *resource.MCPServer:
		m := r.Server.Middleware
		for name, hooks := range map[string][]resource.MCPHook{
			"beforeCallTool": m.BeforeCallTool, "afterCallTool": m.AfterCallTool, "beforeListTools": m.BeforeListTools, "afterListTools": m.AfterListTools,
		} {
			for i, hook := range hooks {
				c.checkAppID(h, fmt.Sprintf("spec.middleware.%s[%d].workflow.appID", name, i), hook.Workflow.AppID)
			}
		}
	}
}

func (c *checker) checkEndpoint(e *resource.HTTPEndpoint) {
	if store := e.SecretStore(""); store != "kubernetes" {
		c.checkComponentName(e.Head(), "auth.secretStore", "secretstores", store, "its secrets cannot be read")
	}
}

// subscribersOf returns the apps that load a Subscription, and whose broker lets them subscribe.
func (c *checker) subscribersOf(s *resource.Subscription) []*App {
	return slices.DeleteFunc(c.readersOf(s.Head()), func(app *App) bool {
		broker := c.componentsOf(app, "pubsub")[s.Spec.PubsubName]
		return broker != nil && forbids(broker, app.ID, s.Spec.Topic, subscribing)
	})
}

func (c *checker) checkSubscribedTopic(s *resource.Subscription) {
	h := s.Head()
	c.checkComponentName(h, "spec.pubsubname", "pubsub", s.Spec.PubsubName, "it would get no events")
	// Without scopes, the component may be what chooses the subscribers.
	if len(h.Scopes) > 0 || len(c.subscribersOf(s)) == 0 {
		for _, app := range c.readersOf(h) {
			c.checkTopic(h, "spec.topic", app, s.Spec.PubsubName, s.Spec.Topic, subscribing, true)
		}
	}
}

func (c *checker) checkDeadLetterTopic(s *resource.Subscription) {
	for _, app := range c.subscribersOf(s) {
		c.checkTopic(s.Head(), "spec.deadLetterTopic", app, s.Spec.PubsubName, s.Spec.DeadLetterTopic, publishing, true)
	}
}

func (c *checker) checkTopicScopes(component *resource.Component) {
	h := component.Head()
	for _, use := range []topicUse{publishing, subscribing} {
		scopes, field := setting(component, use.scopes)
		for entry := range strings.SplitSeq(scopes, ";") {
			id, _, _ := strings.Cut(entry, "=")
			c.checkAppID(h, field, strings.TrimSpace(id))
		}
	}
}

func (c *checker) checkTargets(r *resource.Resiliency) {
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Targets.Components)) {
		c.checkComponentName(r.Head(), "spec.targets.components."+name, "", name, "these policies have no effect")
	}
}

func (c *checker) checkPolicyNames() {
	c.mistakes = append(c.mistakes, resource.CheckPolicyNames(resource.Select[*resource.Resiliency](c.Resources))...)
}

func (c *checker) checkTargetApps(r *resource.Resiliency) {
	var endpoints []string
	for _, e := range resource.Select[*resource.HTTPEndpoint](c.Resources) {
		endpoints = append(endpoints, e.Name())
	}
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Targets.Apps)) {
		if !strings.ContainsAny(name, ".:") { // a URL, or an app of another namespace
			c.checkAppID(r.Head(), "spec.targets.apps."+name, name, endpoints...)
		}
	}
}
