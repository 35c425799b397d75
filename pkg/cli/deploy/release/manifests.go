package release

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// checkManifests refuses the environment's objects that the cluster cannot keep in the namespace.
func (d *Deployment) checkManifests() error {
	var obstacles []error
	for _, o := range d.plan.Objects {
		file := projectchart.ManifestFile(o)
		if file == "" {
			continue
		}
		served, err := d.servedAs(o)
		switch {
		case err != nil:
			return err
		case served == nil:
			obstacles = append(obstacles, errors.New(printable.Sprintf("%s of the environment has the %s %s, but the cluster has no such kind in %s: "+
				"correct its apiVersion and kind, or install the operator that adds it", file, o.GetKind(), o.GetName(), o.GetAPIVersion())))
		case !served.Namespaced:
			obstacles = append(obstacles, errors.New(printable.Sprintf("the %s %s in %s of the environment %s", o.GetKind(), o.GetName(), file, mapping.WholeClusterAdvice)))
		}
	}
	if len(obstacles) == 0 {
		return nil
	}
	return printable.KeepLines(errors.Join(obstacles...))
}

// servedAs returns the cluster's description of an object's kind, or nil if it has none. It bypasses the cache that Helm
// uses, which must not be filled before the control plane has added Dapr's kinds.
func (r *Release) servedAs(o *unstructured.Unstructured) (*metav1.APIResource, error) {
	list, err := r.Cluster.Clientset.Discovery().ServerResourcesForGroupVersion(o.GetAPIVersion())
	if apierrors.IsNotFound(err) {
		return nil, nil //nolint:nilnil // an unknown kind is not an error
	} else if err != nil {
		return nil, fmt.Errorf("list the kinds of %s: %w", o.GetAPIVersion(), err)
	}
	i := slices.IndexFunc(list.APIResources, func(served metav1.APIResource) bool {
		return served.Kind == o.GetKind() && !strings.Contains(served.Name, "/")
	})
	if i < 0 {
		return nil, nil //nolint:nilnil // an unknown kind is not an error
	}
	return &list.APIResources[i], nil
}

// resourceOf returns the name that permissions have for an object's kind, such as deployments.apps. The plural of the
// chart's kinds is regular, and the cluster may not know Dapr's yet. That of others, such as Gateway, cannot be guessed.
func (r *Release) resourceOf(o *unstructured.Unstructured) string {
	guessed, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
	if projectchart.ManifestFile(o) != "" {
		if served, _ := r.servedAs(o); served != nil { // checkManifests reports the other cases.
			guessed.Resource = served.Name
		}
	}
	return guessed.GroupResource().String()
}
