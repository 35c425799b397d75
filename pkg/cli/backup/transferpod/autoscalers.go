package transferpod

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

// These annotations pause KEDA: at the current number of replicas, or at a given one.
const (
	paused         = "autoscaling.keda.sh/paused"
	pausedReplicas = "autoscaling.keda.sh/paused-replicas"
)

var keda = schema.GroupVersion{Group: "keda.sh", Version: "v1alpha1"}

// addAutoscalers adds what can start a workload that has no replicas.
func (s *writerSearch) addAutoscalers(ctx context.Context) error {
	objects, err := s.listKEDA(ctx, "scaledobjects")
	if err != nil {
		return err
	}
	for _, o := range objects {
		target, _, _ := unstructured.NestedStringMap(o.Object, "spec", "scaleTargetRef")
		if w, found := s.target(cmp.Or(target["kind"], "Deployment"), target["name"]); found && !isPaused(o.GetAnnotations()) {
			s.addScaledObject(o.GetName(), w)
		}
	}
	jobs, err := s.listKEDA(ctx, "scaledjobs")
	if err != nil {
		return err
	}
	for _, o := range jobs {
		annotations, _, _ := unstructured.NestedStringMap(o.Object, "spec", "jobTargetRef", "template", "metadata", "annotations")
		if s.templateWrites(annotations) && !isPaused(o.GetAnnotations()) {
			s.add("the ScaledJob "+o.GetName(), "annotate --overwrite", "scaledjob/"+o.GetName(), paused+"=true")
		}
	}
	autoscalers, err := s.cluster.Clientset.AutoscalingV2().HorizontalPodAutoscalers(s.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list the HorizontalPodAutoscalers: %w", err)
	}
	for _, h := range autoscalers.Items {
		w, found := s.target(h.Spec.ScaleTargetRef.Kind, h.Spec.ScaleTargetRef.Name)
		owner := metav1.GetControllerOf(&h)
		switch {
		case !found:
		case owner != nil && owner.Kind == "ScaledObject" && len(objects) == 0:
			// The user may not list ScaledObjects. KEDA deletes the autoscaler of a paused one.
			s.addScaledObject(owner.Name, w)
		case h.Spec.MinReplicas != nil && *h.Spec.MinReplicas == 0: // any other autoscaler leaves zero replicas alone
			s.add("the HorizontalPodAutoscaler "+h.Name, "delete", "hpa/"+h.Name)
		}
	}
	return nil
}

// listKEDA returns nothing if the user may not list the objects, because a user with permissions in one namespace gets
// that response also in a cluster without KEDA.
func (s *writerSearch) listKEDA(ctx context.Context, plural string) ([]unstructured.Unstructured, error) {
	list, err := s.cluster.Dynamic.Resource(keda.WithResource(plural)).Namespace(s.Namespace).List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list KEDA's %s: %w", plural, err)
	}
	return list.Items, nil
}

func (s *writerSearch) target(kind, name string) (trial.Workload, bool) {
	i := slices.IndexFunc(s.workloads, func(w trial.Workload) bool { return w.Kind == kind && w.Name == name })
	if i < 0 {
		return trial.Workload{}, false
	}
	return s.workloads[i], true
}

// addScaledObject also covers dapr.io/wake-on-call, because a call wakes an app only through KEDA.
func (s *writerSearch) addScaledObject(name string, target trial.Workload) {
	described := "the ScaledObject " + name
	if config, _ := inject.Read(target.Pod.Annotations); config.Options.IsOn(sidecaroption.WakeOnCall) {
		described += " (any call wakes the app)"
	}
	s.add(described, "annotate --overwrite", "scaledobject/"+name, pausedReplicas+"=0")
}

// isPaused reports whether KEDA starts no pod for an object with these annotations.
func isPaused(annotations map[string]string) bool {
	if replicas, given := annotations[pausedReplicas]; given {
		return replicas == "0"
	}
	value, _ := strconv.ParseBool(annotations[paused]) // any other value counts as false
	return value
}
