package source

import (
	"context"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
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
	var namespaces []string
	if s.InCluster() {
		// An app keeps its Service while it has no pods.
		named := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("metadata.name", id+"-dapr").String()}
		services, err := s.Cluster.Clientset.CoreV1().Services("").List(ctx, named)
		if err != nil {
			return ""
		}
		for i := range services.Items {
			if service := &services.Items[i]; strings.TrimSuffix(service.Name, "-dapr") == id {
				namespaces = append(namespaces, service.Namespace)
			}
		}
	} else {
		running, _ := s.finder().List(ctx, "") // Replicas reports the error
		for _, sidecar := range running {
			if sidecar.AppID == id && !slices.Contains(namespaces, sidecar.Namespace) {
				namespaces = append(namespaces, sidecar.Namespace)
			}
		}
	}
	switch {
	case len(namespaces) == 0 || slices.Contains(namespaces, s.Namespace):
		return ""
	case len(namespaces) > 1:
		return "*"
	}
	return namespaces[0]
}
