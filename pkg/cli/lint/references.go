package lint

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/internal/pubsub/topicscope"
	"github.com/hyperdapr/dapr/pkg/nearest"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// A reference to something that no file has is a warning, because that may be in a cluster or in another project.

// reader is an app that loads a resource.
type reader struct {
	// id is empty if no run file has such an app. The app then counts as loading every resource.
	id    string
	loads func(*resource.Header) bool
	// hasPaths says that a run file gives the app resources paths, which replace the default components.
	hasPaths bool
}

var anyApp = reader{loads: func(*resource.Header) bool { return true }}

func (r reader) name() string {
	if r.id == "" {
		return "the app"
	}
	return "the app " + r.id
}

// readersOf returns at least one app.
func (c *checker) readersOf(h *resource.Header) []reader {
	var apps []reader
	for _, u := range c.uses {
		uses := c.loads(u, h)
		if h.Kind == resource.KindConfiguration {
			uses = u.config == realPath(h.Source.File)
		}
		if uses {
			apps = append(apps, reader{id: u.app, loads: func(other *resource.Header) bool { return c.loads(u, other) }, hasPaths: len(u.dirs) > 0})
		}
	}
	if len(apps) == 0 {
		for _, id := range h.Scopes {
			apps = append(apps, reader{id: id, loads: func(other *resource.Header) bool { return other.InScope(id) }})
		}
	}
	if len(apps) == 0 {
		return []reader{anyApp}
	}
	return apps
}

// componentsOf returns the components of a category that an app loads, by name. An empty category means all.
func (c *checker) componentsOf(app reader, category string) map[string]*resource.Component {
	found := make(map[string]*resource.Component)
	for _, component := range resource.Select[*resource.Component](c.resources) {
		own, _, _ := strings.Cut(component.Spec.Type, ".")
		if (category == "" || strings.EqualFold(own, category)) && app.loads(component.Head()) {
			found[component.Name()] = component
		}
	}
	return found
}

// checkComponentName checks a field that names a component. Each app in the scopes of the resource needs it. Without
// scopes, one app is enough: apps share a directory, and ignore what concerns the components of others.
func (c *checker) checkComponentName(h *resource.Header, field, category, name, consequence string) {
	anywhere := c.componentsOf(anyApp, category)
	if name == "" || len(c.uses) == 0 && len(anywhere) == 0 { // only a part of the files is checked
		return
	}
	apps := c.readersOf(h)
	lacking := slices.DeleteFunc(slices.Clone(apps), func(app reader) bool {
		loadsDefaults := !app.hasPaths && len(c.componentsOf(app, "")) == 0
		return c.componentsOf(app, category)[name] != nil || isDefaultComponent(category, name) && loadsDefaults
	})
	if len(lacking) == 0 || len(h.Scopes) == 0 && len(lacking) < len(apps) {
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
func (c *checker) componentHint(app reader, category, name string) string {
	hint := nearest.Hint(name, slices.Sorted(maps.Keys(c.componentsOf(app, category))))
	if hint == "" && isDefaultComponent(category, name) {
		return "; to use the default component, add ~/.dapr/components to the app's resources paths"
	}
	return hint
}

// checkAppID checks a field that names an app, or one of the other names.
func (c *checker) checkAppID(h *resource.Header, field, id string, others ...string) {
	known := slices.Concat(c.apps, others)
	if len(c.apps) > 0 && id != "" && id != "*" && !slices.Contains(known, id) {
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
func (c *checker) checkTopic(h *resource.Header, field string, app reader, pubsub, topic string, use topicUse, harmless bool) {
	if broker := c.componentsOf(app, "pubsub")[pubsub]; broker != nil && topic != "" && forbids(broker, app.id, topic, use) {
		c.found(h, field, harmless, "the pubsub %s, at %s, does not let %s %s %q: change its allowedTopics, protectedTopics or %s",
			[]any{broker.Name(), broker.At("spec.metadata"), app.name(), use.verb, topic, use.scopes})
	}
}

// forbids reports whether it is certain that an app must not use a topic. appID may be empty.
func forbids(broker *resource.Component, appID, topic string, use topicUse) bool {
	// The scopes decide about a protected topic, but they are unknown if they come from a secret, or if the app is.
	unknown := false
	scopes := topicscope.Of(appID, func(name string) (string, bool) {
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

// checkReferences checks the names of other resources and of apps in a resource. Policies, middleware and the secret
// stores of components have checks of their own.
func (c *checker) checkReferences(r resource.Resource) {
	h := r.Head()
	for i, id := range h.Scopes {
		c.checkAppID(h, fmt.Sprintf("scopes[%d]", i), id)
	}
	switch r := r.(type) {
	case *resource.Subscription:
		c.checkSubscriptionNames(r)
	case *resource.Component:
		c.checkComponentNames(r)
	case *resource.Configuration:
		for i, scope := range r.Spec.Secrets.Scopes {
			if scope.StoreName != "kubernetes" {
				c.checkComponentName(h, fmt.Sprintf("spec.secrets.scopes[%d].storeName", i), "secretstores", scope.StoreName, "this restricts nothing")
			}
		}
		for i, policy := range r.Spec.AccessControl.Policies {
			if policy.Namespace == "" || policy.Namespace == "default" {
				c.checkAppID(h, fmt.Sprintf("spec.accessControl.policies[%d].appId", i), policy.AppID)
			}
		}
	case *resource.Resiliency:
		c.checkTargets(r)
	case *resource.HTTPEndpoint:
		if store := r.SecretStore(""); store != "kubernetes" {
			c.checkComponentName(h, "auth.secretStore", "secretstores", store, "its secrets cannot be read")
		}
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

func (c *checker) checkSubscriptionNames(s *resource.Subscription) {
	h := s.Head()
	c.checkComponentName(h, "spec.pubsubname", "pubsub", s.Spec.PubsubName, "it would get no events")
	apps := c.readersOf(h)
	// Without scopes, the component may be what chooses the subscribers.
	allowed := slices.DeleteFunc(slices.Clone(apps), func(app reader) bool {
		broker := c.componentsOf(app, "pubsub")[s.Spec.PubsubName]
		return broker != nil && forbids(broker, app.id, s.Spec.Topic, subscribing)
	})
	if len(h.Scopes) > 0 || len(allowed) == 0 {
		for _, app := range apps {
			c.checkTopic(h, "spec.topic", app, s.Spec.PubsubName, s.Spec.Topic, subscribing, true)
		}
	}
	for _, app := range allowed {
		c.checkTopic(h, "spec.deadLetterTopic", app, s.Spec.PubsubName, s.Spec.DeadLetterTopic, publishing, true)
	}
	c.checkDeadLetterLoop(s)
}

func (c *checker) checkComponentNames(component *resource.Component) {
	h := component.Head()
	for _, name := range []string{"outboxPublishPubsub", "outboxPubsub"} {
		pubsub, field := setting(component, name)
		c.checkComponentName(h, field, "pubsub", pubsub, "transactions would fail")
	}
	for _, use := range []topicUse{publishing, subscribing} {
		scopes, field := setting(component, use.scopes)
		for entry := range strings.SplitSeq(scopes, ";") {
			id, _, _ := strings.Cut(entry, "=")
			c.checkAppID(h, field, strings.TrimSpace(id))
		}
	}
	c.checkSecretLoop(component)
}

func (c *checker) checkTargets(r *resource.Resiliency) {
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Targets.Components)) {
		c.checkComponentName(r.Head(), "spec.targets.components."+name, "", name, "these policies have no effect")
	}
	var endpoints []string
	for _, e := range resource.Select[*resource.HTTPEndpoint](c.resources) {
		endpoints = append(endpoints, e.Name())
	}
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Targets.Apps)) {
		if !strings.ContainsAny(name, ".:") { // a URL, or an app of another namespace
			c.checkAppID(r.Head(), "spec.targets.apps."+name, name, endpoints...)
		}
	}
}
