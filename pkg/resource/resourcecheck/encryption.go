package resourcecheck

import (
	"fmt"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// checkEncryption finds the settings of a state store that leave its data in clear text, against their appearance.
func (c *checker) checkEncryption(store *resource.Component) {
	items := store.Spec.Metadata
	find := func(name string) int {
		return slices.IndexFunc(items, func(p resource.NameValuePair) bool { return strings.EqualFold(p.Name, name) })
	}
	isTrue := func(i int) bool {
		return i >= 0 && items[i].Value != nil && kitstrings.IsTruthy(string(*items[i].Value))
	}
	isSet := func(i int) bool {
		if i < 0 {
			return false
		}
		hasValue := items[i].Value != nil && *items[i].Value != ""
		return hasValue || items[i].EnvRef != ""
	}
	field := func(i int) string { return fmt.Sprintf("spec.metadata[%d].name", i) }

	key, encrypts, forActors := find("primaryEncryptionKey"), find("encryptActorState"), find("actorStateStore")
	hasKey := key >= 0 && items[key].SecretKeyRef != nil
	switch {
	case isTrue(encrypts) && !hasKey:
		c.problem(store.Head(), field(encrypts), "encryptActorState needs a primaryEncryptionKey that is a secretKeyRef")
	case !hasKey && isSet(key):
		c.warning(store.Head(), field(key), "values are not encrypted: write the key as a secretKeyRef")
	case isTrue(encrypts) && forActors < 0:
		c.warning(store.Head(), field(encrypts), "encryptActorState has no effect: set it on the store that has actorStateStore")
	case hasKey && isTrue(forActors) && encrypts < 0:
		c.warning(store.Head(), field(key), `the key does not encrypt actor state and workflow histories: set encryptActorState to "true", or to "false" to keep them in clear text`)
	}
}
