package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/catalog"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/broadcast"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/eventrule"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// checkSubscription checks the rules as a sidecar does, and warns of what would hold up the events of targets.
func (c *checker) checkSubscription(s *resource.Subscription) {
	h := s.Head()
	c.checkProtections(s)
	if err := c.broadcastError(s); err != nil {
		c.problem(h, "spec.metadata", "%v", err)
	}
	if broadcast.HasConsumerID(s.Spec.Metadata) {
		c.warning(h, "spec.metadata", "the subscription %s", broadcast.IgnoredConsumerID)
	}
	if _, err := eventrule.ParseLimits(s.Spec.Metadata); err != nil {
		c.problem(h, "spec.metadata", "%v", err)
	}
	// These are the first fields with a target, with one of a workflow, and with one that can fail for good.
	var anyTarget, workflow, fallible string
	for i, rule := range s.Spec.Routes.Rules {
		at := fmt.Sprintf("spec.routes.rules[%d].", i)
		compiled, mistakes := eventrule.Compile(rule)
		for _, m := range mistakes {
			c.problem(h, at+m.Field, "%s", m.Message)
		}
		if compiled.Target == nil || len(mistakes) > 0 {
			continue
		}
		field := at + string(compiled.Target.Kind)
		anyTarget = cmp.Or(anyTarget, field)
		if compiled.Target.Kind != eventrule.InvokeActor {
			workflow = cmp.Or(workflow, field)
		}
		if compiled.ID != nil || compiled.Input != nil {
			fallible = cmp.Or(fallible, field)
		}
	}
	if anyTarget == "" {
		return
	}
	if fallible != "" && s.Spec.DeadLetterTopic == "" {
		c.warning(h, fallible, "an event on which id or input fails, or whose instance never exists, is retried without end: add a deadLetterTopic")
	}
	if apps := c.appsOf(h); len(h.Scopes) == 0 && len(apps) > 1 {
		c.warning(h, anyTarget, "each of the apps %s would deliver every event to this target: add scopes with the one that should", strings.Join(apps, ", "))
	}
	c.checkActorStore(h, workflow, anyTarget)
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
	if wanted, err := broadcast.Wanted(s.Spec.Metadata); !wanted {
		return err
	}
	for _, app := range c.readersOf(s.Head()) {
		broker := c.componentsOf(app, "pubsub")[s.Spec.PubsubName]
		if broker == nil {
			continue
		}
		if !broadcast.Supports(broker.Spec.Type) {
			return fmt.Errorf("%s is of the type %s, and %w", broker.Name(), broker.Spec.Type, broadcast.ErrUnsupported)
		}
		settings := make(map[string]string)
		for _, item := range broker.Spec.Metadata {
			if item.Value != nil {
				settings[item.Name] = string(*item.Value)
			}
		}
		if err := broadcast.CheckComponent(broker.Spec.Type, settings); err != nil {
			return err
		}
	}
	return broadcast.CheckSubscription(&s.Spec)
}

// appsOf returns the apps of the run files that load the resource.
func (c *checker) appsOf(h *resource.Header) []string {
	var apps []string
	for _, u := range c.uses {
		if c.loads(u, h) {
			apps = append(apps, u.app)
		}
	}
	slices.Sort(apps)
	return slices.Compact(apps)
}

// checkActorStore warns of a target without a store. A workflow needs one in the subscriber's own resources, and an
// actor in those of any app. Without any component, the store may be a default one or be in a cluster.
func (c *checker) checkActorStore(h *resource.Header, workflow, anyTarget string) {
	var anyStore, ownStore, ownComponent bool
	for _, component := range resource.Select[*resource.Component](c.resources) {
		other := component.Head()
		shareApp := len(h.Scopes) == 0 || slices.ContainsFunc(h.Scopes, other.InScope)
		own := c.together(h, other) && shareApp
		ownComponent = ownComponent || own
		anyStore = anyStore || isActorStore(component)
		ownStore = ownStore || own && isActorStore(component)
	}
	const fix = `add the metadata actorStateStore with the value "true" to a state store`
	switch {
	case !ownComponent:
	case workflow != "" && !ownStore:
		c.warning(h, workflow, "the app has no state store for workflows, so the events would wait: "+fix)
	case !anyStore:
		c.warning(h, anyTarget, "no file has a state store for actors, so the events would wait: "+fix)
	}
}

// isActorStore takes a value from a secret or a variable for true.
func isActorStore(c *resource.Component) bool {
	return strings.HasPrefix(strings.ToLower(c.Spec.Type), "state.") && slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
		return strings.EqualFold(p.Name, "actorStateStore") && (p.Value == nil || kitstrings.IsTruthy(string(*p.Value)))
	})
}
