package resourcecheck

import (
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// checkSettings compares a component with the catalog.
func (c *checker) checkSettings(component *resource.Component) {
	if mistake := catalog.CheckType(component); mistake != nil {
		mistake.Harmless = mistake.Harmless || component.Spec.IgnoreErrors
		c.mistakes = append(c.mistakes, mistake)
	}
	c.mistakes = append(c.mistakes, catalog.CheckSettings(component)...)
	c.mistakes = append(c.mistakes, catalog.CheckRequired(component)...)
}

// checkFitsActors warns of actorStateStore on a type without transactions. Some drivers know their features only when
// they are connected, so the catalog lists none for them.
func (c *checker) checkFitsActors(store *resource.Component) {
	known := catalog.Find(store.Spec.Type, store.Spec.Version)
	if known == nil || !strings.HasPrefix(known.Type, "state.") || len(known.Capabilities) == 0 {
		return
	}
	value, field := setting(store, "actorStateStore")
	fits := slices.Contains(known.Capabilities, "TRANSACTIONAL") && slices.Contains(known.Capabilities, "ETAG")
	if kitstrings.IsTruthy(value) && !fits {
		c.warning(store.Head(), field, "actorStateStore has no effect: %s does not support transactions with etags", store.Spec.Type)
	}
}

func (c *checker) checkOutbox(store *resource.Component) {
	for _, name := range []string{"outboxPublishPubsub", "outboxPubsub"} {
		pubsub, field := setting(store, name)
		c.checkComponentName(store.Head(), field, "pubsub", pubsub, "transactions would fail")
	}
}
