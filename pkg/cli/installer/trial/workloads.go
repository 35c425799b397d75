package trial

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// Workload is a controller whose pods ask for a sidecar.
type Workload struct {
	Kind, Name string
	// Pod is the next one that it would create.
	Pod *corev1.Pod
	// Replicated is true if it wants more than one pod. ClaimTemplates are a StatefulSet's volumeClaimTemplates.
	Replicated     bool
	ClaimTemplates []corev1.PersistentVolumeClaim

	// Selector is nil for a CronJob.
	Selector *metav1.LabelSelector

	// scheduled is true for a CronJob that is not suspended.
	scheduled bool
	// needsPods is false if it is asleep, or runs only from time to time.
	needsPods bool
}

func (w Workload) String() string {
	return fmt.Sprintf("the %s %s/%s", w.Kind, w.Pod.Namespace, w.Name)
}

// Stopped reports whether it creates no pods until somebody scales or resumes it.
func (w Workload) Stopped() bool { return !w.needsPods && !w.scheduled }

// NeedsPods reports whether it should have a pod at all times.
func (w Workload) NeedsPods() bool { return w.needsPods }

// Workloads returns those of a namespace, or of all if it is "". With an error, it still returns the kinds that it could list.
func Workloads(ctx context.Context, cluster *kubernetes.Client, namespace string) ([]Workload, error) {
	var all []Workload
	add := func(kind string, own metav1.ObjectMeta, template corev1.PodTemplateSpec, selector *metav1.LabelSelector, replicas *int32, claims ...corev1.PersistentVolumeClaim) {
		if !inject.Enabled(template.Annotations) {
			return
		}
		meta := metav1.ObjectMeta{GenerateName: own.Name + "-", Namespace: own.Namespace, Labels: template.Labels, Annotations: template.Annotations}
		all = append(all, Workload{
			Kind: kind, Name: own.Name, Pod: &corev1.Pod{ObjectMeta: meta, Spec: template.Spec}, ClaimTemplates: claims,
			Replicated: replicas != nil && *replicas > 1, Selector: selector, needsPods: replicas == nil || *replicas > 0,
		})
	}
	// The client returns an empty list with an error. A missing permission, which callers excuse, must not hide another error.
	var failure error
	note := func(kinds string, err error) {
		isWorse := apierrors.IsForbidden(failure) && !apierrors.IsForbidden(err)
		if err != nil && (failure == nil || isWorse) {
			failure = fmt.Errorf("list %s: %w", kinds, err)
		}
	}
	api, every := cluster.Clientset.AppsV1(), metav1.ListOptions{}
	deployments, err := api.Deployments(namespace).List(ctx, every)
	note("Deployments", err)
	for _, d := range deployments.Items {
		add("Deployment", d.ObjectMeta, d.Spec.Template, d.Spec.Selector, d.Spec.Replicas)
	}
	replicaSets, err := api.ReplicaSets(namespace).List(ctx, every)
	note("ReplicaSets", err)
	for _, r := range replicaSets.Items { // such as those of Argo Rollouts
		owner := metav1.GetControllerOf(&r)
		ofDeployment := owner != nil && owner.Kind == "Deployment"
		if !ofDeployment && r.Status.Replicas > 0 {
			add("ReplicaSet", r.ObjectMeta, r.Spec.Template, r.Spec.Selector, r.Spec.Replicas)
		}
	}
	statefulSets, err := api.StatefulSets(namespace).List(ctx, every)
	note("StatefulSets", err)
	for _, s := range statefulSets.Items {
		for _, claim := range s.Spec.VolumeClaimTemplates {
			source := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name + "-" + s.Name + "-0"}
			volumes := slices.DeleteFunc(s.Spec.Template.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == claim.Name })
			s.Spec.Template.Spec.Volumes = append(volumes, corev1.Volume{Name: claim.Name, VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: source}})
		}
		add("StatefulSet", s.ObjectMeta, s.Spec.Template, s.Spec.Selector, s.Spec.Replicas, s.Spec.VolumeClaimTemplates...)
	}
	daemonSets, err := api.DaemonSets(namespace).List(ctx, every)
	note("DaemonSets", err)
	for _, d := range daemonSets.Items {
		if d.Status.DesiredNumberScheduled > 0 {
			add("DaemonSet", d.ObjectMeta, d.Spec.Template, d.Spec.Selector, &d.Status.DesiredNumberScheduled)
		}
	}
	cronJobs, err := cluster.Clientset.BatchV1().CronJobs(namespace).List(ctx, every)
	note("CronJobs", err)
	for _, c := range cronJobs.Items {
		if template := c.Spec.JobTemplate.Spec.Template; inject.Enabled(template.Annotations) {
			add("CronJob", c.ObjectMeta, template, nil, new(int32(0)))
			all[len(all)-1].scheduled = c.Spec.Suspend == nil || !*c.Spec.Suspend
		}
	}
	return all, failure
}

// PullSecrets returns those that its next pod has before the injector adds any. Kubernetes gives a pod without pull
// secrets those of its service account.
func (w Workload) PullSecrets(accounts []corev1.ServiceAccount) []corev1.LocalObjectReference {
	if len(w.Pod.Spec.ImagePullSecrets) > 0 {
		return w.Pod.Spec.ImagePullSecrets
	}
	for _, account := range accounts {
		if account.Namespace == w.Pod.Namespace && account.Name == cmp.Or(w.Pod.Spec.ServiceAccountName, "default") {
			return account.ImagePullSecrets
		}
	}
	return nil
}

// podsAmong returns its pods that have not ended.
func (w Workload) podsAmong(pods []corev1.Pod) (own []*corev1.Pod) {
	selector, err := metav1.LabelSelectorAsSelector(w.Selector) // nil selects nothing
	if err != nil {
		return nil
	}
	for i := range pods {
		pod := &pods[i]
		if !kubernetes.PodEnded(pod) && selector.Matches(labels.Set(pod.Labels)) {
			own = append(own, pod)
		}
	}
	return own
}
