package source

import (
	"context"
	"slices"
)

// Callee returns the name of an app that the replica calls: ID.NAMESPACE if only other namespaces have an app with this
// id, and otherwise the id. The metrics of calls do not say the namespace.
func (r Replica) Callee(ctx context.Context, id string) string {
	if r.locate == nil || id == "" {
		return id
	}
	if namespace := r.locate(ctx, id); namespace != "" {
		return id + "." + namespace
	}
	return id
}

// otherNamespace returns the namespace that has an app, or "*" if several do. It returns "" if this one does, if none
// does, or if the user may not look.
func (s Source) otherNamespace(ctx context.Context, id string) string {
	namespaces := s.Place().namespacesOf(ctx, id)
	switch {
	case len(namespaces) == 0 || slices.Contains(namespaces, s.Namespace):
		return ""
	case len(namespaces) > 1:
		return "*"
	}
	return namespaces[0]
}

// namespacesWithSidecar returns the namespaces in which an app has a sidecar.
func (s Source) namespacesWithSidecar(ctx context.Context, id string) (namespaces []string) {
	running, _ := s.finder().List(ctx, "") // Replicas reports the error
	for _, sidecar := range running {
		if sidecar.AppID == id && !slices.Contains(namespaces, sidecar.Namespace) {
			namespaces = append(namespaces, sidecar.Namespace)
		}
	}
	return namespaces
}
