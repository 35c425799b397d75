package mapping

import (
	"reflect"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// Component is a component as it is deployed.
type Component struct {
	Name, Type string
	// Apps has the sorted IDs of the apps that get it.
	Apps []string
	// ForActors says that it keeps actors and workflows, or that a secret or a variable decides that.
	ForActors bool
}

func isForActors(c *resource.Component) bool {
	pair := c.Setting("actorStateStore")
	return pair.EnvRef != "" || isSecret(pair) || kitstrings.IsTruthy(c.Literal("actorStateStore"))
}

const addActorStore = `give it a state store with the setting actorStateStore: "true"`

// checkNeeds names the components that an app's resources need, and that it lacks. Only its running sidecar can tell what
// its code needs.
func (r *resources) checkNeeds(app runfile.App, config *resource.Configuration) {
	own := r.usedBy(app.AppID)
	components := resource.Select[*resource.Component](own)
	hasStore := slices.ContainsFunc(components, isForActors)
	for _, s := range resource.Select[*resource.Subscription](own) {
		broker := r.find(resource.KindComponent, s.Spec.PubsubName)
		if broker == nil {
			r.warn("%s: the Subscription %s gets nothing, because the project has no Component %s", s.Source, s.Name(), s.Spec.PubsubName)
			continue
		}
		if broker.place.server == onRedis && topicapi.HasWildcard(s.Spec.Topic) && s.Spec.Metadata["orderedBy"] != "" {
			r.refuse("%s: the Subscription %s has a wildcard and orderedBy, but the project's Redis keeps no order between topics: publish the events to one topic, or remove orderedBy",
				s.Source, s.Name())
		}
		firstPart, _, _ := strings.Cut(s.Spec.Topic, ".")
		if broker.place.server == onRedis && topicapi.HasWildcard(firstPart) && r.getsTopicPrefix(broker.component()) {
			r.refuse("%s: the topic of the Subscription %s begins with a wildcard, but on your own Redis the topics begin with the namespace: begin it with a name, or add --set redis.keyPrefixes.%s=none",
				s.Source, s.Name(), escapeKey(s.Spec.PubsubName))
		}
		usesWorkflows := slices.ContainsFunc(s.Spec.Routes.Rules, func(rule resource.Rule) bool { return rule.StartWorkflow != nil || rule.RaiseEvent != nil })
		if usesWorkflows && !hasStore && slices.Contains(broker.apps, app.AppID) {
			r.refuse("%s: the Subscription %s leads to workflows, but the app %s has no store for them: %s, or leave it out of the scopes", s.Source, s.Name(), app.AppID, addActorStore)
		}
	}
	// Apps often share a Configuration whose workflows only one of them has.
	anyHasStore := slices.ContainsFunc(r.used, func(u *used) bool { return u.component() != nil && isForActors(u.component()) })
	if !anyHasStore && !reflect.ValueOf(config.Spec.Workflow).IsZero() {
		r.warn("%s has settings for workflows, but the project has no store for them, so each would fail: %s", app.Config, addActorStore)
	}
}
