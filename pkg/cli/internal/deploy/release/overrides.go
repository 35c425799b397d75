package release

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
)

// overridesValue lists the names of the values that the user has given to a revision, such as apps.orders.service.
const overridesValue = "overrides"

// noteOverrides lets the next deployment see what this one was given.
func (d *Deployment) noteOverrides() {
	if names := valueNames("", d.Overrides); len(names) > 0 {
		d.Values.Put(names, overridesValue)
	}
}

// confirmDroppedOverrides asks before values return to their defaults. For example, the user deploys a fix without the
// earlier --set apps.orders.service=LoadBalancer, which would delete the Service and release its address.
func (d *Deployment) confirmDroppedOverrides(current *helm.Release) error {
	if current == nil {
		return nil
	}
	before, _ := current.Values[overridesValue].([]any)
	now := valueNames("", d.Overrides)
	var dropped []string
	for _, name := range before {
		if !slices.Contains(now, name) {
			dropped = append(dropped, fmt.Sprint(name))
		}
	}
	if len(dropped) == 0 {
		return nil
	}
	return d.confirm("The last deployment was given %s, and this one is not. To keep that, repeat its --values and --set. Return to the defaults?",
		strings.Join(dropped, ", "))
}

// valueNames returns the dotted paths of the leaves of a tree. The list has the type of those in a stored revision.
func valueNames(prefix string, tree map[string]any) (names []any) {
	for _, key := range slices.Sorted(maps.Keys(tree)) {
		if subtree, ok := tree[key].(map[string]any); ok {
			names = append(names, valueNames(prefix+key+".", subtree)...)
		} else {
			names = append(names, prefix+key)
		}
	}
	return names
}
