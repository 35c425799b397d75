package operator

import (
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// workload has the fields of a Deployment, StatefulSet or Rollout that the operator
// uses. A cluster can have thousands of them.
type workload struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              workloadSpec `json:"spec"`
}

type workloadSpec struct {
	Selector struct {
		MatchLabels map[string]string `json:"matchLabels"`
	} `json:"selector"`
	Template struct {
		Metadata struct {
			Annotations map[string]string `json:"annotations"`
			Labels      struct {
				Injected string `json:"dapr.io/sidecar-injected"`
			} `json:"labels"`
		} `json:"metadata"`
		Spec struct {
			Containers     []container `json:"containers"`
			InitContainers []container `json:"initContainers"`
		} `json:"spec"`
	} `json:"template"`
}

type container struct {
	Name string `json:"name"`
}

// DeepCopyObject implements runtime.Object.
func (w *workload) DeepCopyObject() runtime.Object {
	c := *w
	w.ObjectMeta.DeepCopyInto(&c.ObjectMeta)
	c.Spec.Selector.MatchLabels = maps.Clone(w.Spec.Selector.MatchLabels)
	c.Spec.Template.Metadata.Annotations = maps.Clone(w.Spec.Template.Metadata.Annotations)
	c.Spec.Template.Spec.Containers = slices.Clone(w.Spec.Template.Spec.Containers)
	c.Spec.Template.Spec.InitContainers = slices.Clone(w.Spec.Template.Spec.InitContainers)
	return &c
}

// labelsNewPods reports whether new pods get inject.LabelInjected. A sidecar that was written by hand has none.
func (w *workload) labelsNewPods() bool {
	template := &w.Spec.Template
	all := slices.Concat(template.Spec.Containers, template.Spec.InitContainers)
	return template.Metadata.Labels.Injected == "true" || !slices.Contains(all, container{inject.ContainerName})
}

// annotations returns the annotations of the pod template.
func (w *workload) annotations() map[string]string { return w.Spec.Template.Metadata.Annotations }

// shrink removes all fields that the operator does not use.
func (w *workload) shrink() {
	w.ObjectMeta = metav1.ObjectMeta{Name: w.Name, Namespace: w.Namespace, UID: w.UID, ResourceVersion: w.ResourceVersion}
	if !inject.Enabled(w.annotations()) {
		w.Spec = workloadSpec{}
		return
	}
	maps.DeleteFunc(w.annotations(), func(k, _ string) bool { return !strings.HasPrefix(k, inject.Prefix) })
}

// workloadKind is a kind with its name in URLs.
type workloadKind struct {
	schema.GroupVersionKind
	plural string
}

var (
	deploymentKind  = workloadKind{schema.GroupVersionKind{Group: "apps", Version: "v1", Kind: "Deployment"}, "deployments"}
	statefulSetKind = workloadKind{schema.GroupVersionKind{Group: "apps", Version: "v1", Kind: "StatefulSet"}, "statefulsets"}
	rolloutKind     = workloadKind{schema.GroupVersionKind{Group: "argoproj.io", Version: "v1alpha1", Kind: "Rollout"}, "rollouts"}
)
