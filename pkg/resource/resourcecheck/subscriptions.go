package resourcecheck

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

// checkSubscription checks the rules and the metadata as a sidecar does.
func (c *checker) checkSubscription(s *resource.Subscription) {
	h := s.Head()
	c.checkProtections(s)
	if err := c.broadcastError(s); err != nil {
		c.problem(h, "spec.metadata", "%v", err)
	}
	if pubsubrule.HasConsumerID(s.Spec.Metadata) {
		c.warning(h, "spec.metadata", "the subscription %s", pubsubrule.IgnoredConsumerID)
	}
	if _, err := pubsubrule.ParseLimits(s.Spec.Metadata); err != nil {
		c.problem(h, "spec.metadata", "%v", err)
	}
	for i, rule := range s.Spec.Routes.Rules {
		_, mistakes := pubsubrule.Compile(rule)
		for _, m := range mistakes {
			c.problem(h, fmt.Sprintf("spec.routes.rules[%d].%s", i, m.Field), "%s", m.Message)
		}
	}
}

// targetFields are the first fields of a Subscription with any target, with one of a workflow, and with one that can
// fail for good. Each may be empty.
type targetFields struct{ first, workflow, fallible string }

func targetsOf(s *resource.Subscription) (t targetFields) {
	for i, rule := range s.Spec.Routes.Rules {
		if len(pubsubrule.TargetOf(rule)) == 0 {
			continue
		}
		compiled, mistakes := pubsubrule.Compile(rule)
		if compiled.Target == nil || len(mistakes) > 0 {
			continue
		}
		field := fmt.Sprintf("spec.routes.rules[%d].%s", i, compiled.Target.Kind)
		t.first = cmp.Or(t.first, field)
		if compiled.Target.Kind != pubsubrule.InvokeActor {
			t.workflow = cmp.Or(t.workflow, field)
		}
		if compiled.ID != nil || compiled.Input != nil {
			t.fallible = cmp.Or(t.fallible, field)
		}
	}
	return t
}

// checkRuleTargets warns of what would hold up the events of targets.
func (c *checker) checkRuleTargets(s *resource.Subscription) {
	targets := targetsOf(s)
	if targets.fallible != "" && s.Spec.DeadLetterTopic == "" {
		c.warning(s.Head(), targets.fallible, "an event on which id or input fails, or whose instance never exists, is retried without end: add a deadLetterTopic")
	}
	if targets.first != "" {
		c.checkActorStore(s.Head(), targets.workflow, targets.first)
	}
}

func (c *checker) checkTargetScopes(s *resource.Subscription) {
	apps := c.appsOf(s.Head())
	if field := targetsOf(s).first; field != "" && len(s.Scopes) == 0 && len(apps) > 1 {
		c.warning(s.Head(), field, "each of the apps %s would deliver every event to this target: add scopes with the one that should", strings.Join(apps, ", "))
	}
}

// SubscriptionKeys are the keys that the sidecar itself reads in a subscription's metadata.
var SubscriptionKeys = nearmiss.Names{
	Of:    "the metadata of a subscription",
	Exact: []string{"rawPayload", "isRawPayload", "orderedBy", pubsubrule.BroadcastKey, pubsubrule.MaxConcurrentKey, pubsubrule.RateKey},
}

// checkMetadataNames warns only of near misses, because drivers read keys of their own.
func (c *checker) checkMetadataNames(s *resource.Subscription) {
	for _, name := range slices.Sorted(maps.Keys(s.Spec.Metadata)) {
		if likely := SubscriptionKeys.Meant(name); likely != "" {
			c.warning(s.Head(), "spec.metadata."+name, "means nothing to the sidecar; did you mean %s?", likely)
		}
	}
}

// checkOnlySubscription warns of a Subscription that competes with an earlier one for the topic of an app.
func (c *checker) checkOnlySubscription(s *resource.Subscription) {
	h := s.Head()
	for _, other := range c.byTopic[topicKey{s.Spec.PubsubName, s.Spec.Topic}] {
		if other == s {
			return
		}
		shareApp := slices.ContainsFunc(c.readersOf(h), func(app *App) bool { return app.Loads(other.Head()) })
		shareNamespace := h.InNamespace(other.Namespace())
		if shareApp && shareNamespace && c.together(h, other.Head()) && !reflect.DeepEqual(s.Spec.Routes, other.Spec.Routes) {
			c.warning(h, "spec.topic", "an app has only one subscription to a topic, so this one or the one at %s gets no events: "+
				"merge them with routes.rules, or give them scopes", other.At("spec.topic"))
			return
		}
	}
}

// checkPort warns of a Subscription whose paths no app can serve.
func (c *checker) checkPort(s *resource.Subscription) {
	hasPath := s.Spec.Routes.Default != "" || slices.ContainsFunc(s.Spec.Routes.Rules, func(r resource.Rule) bool { return r.Path != "" })
	apps := c.readersOf(s.Head())
	if hasPath && !slices.ContainsFunc(apps, func(app *App) bool { return !app.NoPort }) {
		c.warning(s.Head(), "spec.routes", "%s has no port, so it would get no events: set its appPort", apps[0].name())
	}
}

// checkProtections reports the metadata for which a sidecar would refuse the subscription.
func (c *checker) checkProtections(s *resource.Subscription) {
	for _, app := range c.readersOf(s.Head()) {
		broker := c.componentsOf(app, "pubsub")[s.Spec.PubsubName]
		if broker == nil {
			continue
		}
		if err := catalog.CheckSubscription(broker.Spec.Type, s.Spec.Metadata); err != nil {
			c.problem(s.Head(), "spec.metadata", "%v", err)
			return
		}
	}
}

// broadcastError returns why a sidecar would refuse the broadcast that the subscription asks for, or nil.
func (c *checker) broadcastError(s *resource.Subscription) error {
	if wanted, err := pubsubrule.WantsBroadcast(s.Spec.Metadata); !wanted {
		return err
	}
	for _, app := range c.readersOf(s.Head()) {
		broker := c.componentsOf(app, "pubsub")[s.Spec.PubsubName]
		if broker == nil {
			continue
		}
		if !pubsubrule.SupportsBroadcast(broker.Spec.Type) {
			return fmt.Errorf("%s is of the type %s, and %w", broker.Name(), broker.Spec.Type, pubsubrule.ErrNoBroadcast)
		}
		settings := make(map[string]string)
		for _, item := range broker.Spec.Metadata {
			if item.Value != nil {
				settings[item.Name] = string(*item.Value)
			}
		}
		if err := pubsubrule.CheckBroadcastComponent(broker.Spec.Type, settings); err != nil {
			return err
		}
	}
	return pubsubrule.CheckBroadcast(&s.Spec)
}

// appsOf returns the apps of the run files that load the resource.
func (c *checker) appsOf(h *resource.Header) []string {
	var apps []string
	for _, app := range c.Apps {
		if app.Loads(h) {
			apps = append(apps, app.ID)
		}
	}
	slices.Sort(apps)
	return slices.Compact(apps)
}

// checkActorStore warns of a target without a store. A workflow needs one in the subscriber's own resources, and an
// actor in those of any app. Without any component, the store may be a default one or be in a cluster.
func (c *checker) checkActorStore(h *resource.Header, workflow, anyTarget string) {
	var anyStore, ownStore, ownComponent bool
	for _, component := range resource.Select[*resource.Component](c.Resources) {
		other := component.Head()
		shareApp := len(h.Scopes) == 0 || slices.ContainsFunc(h.Scopes, other.InScope)
		own := c.together(h, other) && shareApp
		ownComponent = ownComponent || own
		anyStore = anyStore || isActorStore(component)
		if own && isActorStore(component) {
			ownStore = true
		}
	}
	const fix = `add the metadata actorStateStore with the value "true" to a state store`
	switch {
	case !ownComponent:
	case workflow != "" && !ownStore:
		c.warning(h, workflow, "the app has no state store for workflows, so the events would wait: "+fix)
	case !anyStore && c.Sidecar == nil: // a sidecar does not see the stores of other apps
		c.warning(h, anyTarget, "no file has a state store for actors, so the events would wait: "+fix)
	}
}

// isActorStore takes a value from a secret or a variable for true.
func isActorStore(c *resource.Component) bool {
	return strings.HasPrefix(strings.ToLower(c.Spec.Type), "state.") && slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
		return strings.EqualFold(p.Name, "actorStateStore") && (p.Value == nil || kitstrings.IsTruthy(string(*p.Value)))
	})
}
