package transferpod

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/podstorage"
)

var components = schema.GroupVersionResource{Group: resource.Group, Version: "v1alpha1", Resource: kubernetes.Components}

func (s *Site) readComponents(ctx context.Context) error {
	list, err := s.cluster.Dynamic.Resource(components).Namespace(s.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list the Components: %w", err)
	}
	for _, item := range list.Items {
		text, err := item.MarshalJSON()
		if err != nil {
			return err
		}
		parsed, _ := resource.Parse(item.GetName(), text) // the sidecar reports the mistakes in those of its app
		s.components = append(s.components, resource.Select[*resource.Component](parsed)...)
	}
	return nil
}

// checkStorage refuses a store whose data ends with its pod: an export would be empty, and an import would be lost.
// The check precedes Writers, whose advice to stop the app would destroy that data.
func (s *Site) checkStorage() error {
	spec := s.workload.Pod.Spec
	pinned := spec.NodeName != "" || spec.NodeSelector[corev1.LabelHostname] != ""
	single := kubernetes.SidecarMounts(s.workload.Pod, s.workload.ClaimTemplates, false)
	for i, m := range single.Mounts {
		if m.Volume == podstorage.OnNode && pinned {
			single.Mounts[i].Volume = podstorage.Persistent
		}
	}
	if slices.ContainsFunc(single.Mounts, func(m podstorage.Mount) bool { return m.Volume == podstorage.PerReplica }) {
		s.Warn("Each replica of %s has its own volumes. The transfer uses only those of %s-0", s.workload, s.workload.Name)
	}
	for _, c := range s.components {
		if !strings.HasPrefix(c.Spec.Type, "state.") || !c.InScope(s.AppID) {
			continue
		}
		plain := *c
		plain.Metadata.Annotations = nil // an annotation can turn the check off
		risk, local := podstorage.Check(&plain, nil, single)
		isCache := c.Metadata.Annotations[podstorage.Annotation] == "true"
		wanted := slices.Contains(s.Stores, c.Name()) || len(s.Stores) == 0 && !isCache
		switch {
		case local && wanted:
			return fmt.Errorf(`the state store %s %s, so another pod cannot export or import it, and stopping the app can lose it. `+
				`Choose another store with --store, or use a database or a volume claim. While the app runs, "dapr state list -k" and "dapr state get -k" read its values`,
				c.Name(), risk.Cause)
		case local:
			s.Warn("The state store %s %s. Its data is not moved, and stopping the app can lose it", c.Name(), risk.Cause)
		}
	}
	return nil
}
