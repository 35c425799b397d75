package sidecarapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Namespace says which app is meant if an app ID runs in several namespaces of this machine. The zero value
// prefers the namespace "default".
type Namespace struct {
	Name string
	// Only excludes the other namespaces. Without it, an app that runs in a single other one is meant too.
	Only bool
}

// Choose returns the running sidecars of one app, which are all in the same namespace. The error wraps
// ErrAppNotFound if there are none.
func (n Namespace) Choose(running []instances.Instance, appID string) ([]instances.Instance, error) {
	found := make(map[string][]instances.Instance)
	for _, i := range running {
		if in := cmp.Or(i.Namespace, "default"); i.AppID == appID {
			found[in] = append(found[in], i)
		}
	}
	wanted, others := cmp.Or(n.Name, "default"), slices.Sorted(maps.Keys(found))
	switch {
	case len(found) == 0:
		return nil, AppNotFound(appID, running)
	case found[wanted] != nil:
		return found[wanted], nil
	case n.Only:
		return nil, fmt.Errorf("app ID %s %w in the namespace %s; it runs in %s", appID, ErrAppNotFound, wanted, strings.Join(others, ", "))
	case len(others) > 1:
		return nil, fmt.Errorf("the app %s runs in several namespaces: choose one of %s with --namespace", appID, strings.Join(others, ", "))
	}
	return found[others[0]], nil
}
