package release

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/retry"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// withNextPostgres calls migrate while the bundled PostgreSQL runs as the next revision describes it, because a migration
// may need that change. After a failure, the server returns to the current revision.
func (d *Deployment) withNextPostgres(ctx context.Context, migrate func() error) error {
	former := d.postgresPodIn(d.Facts.Cluster.Installed)
	next := d.postgresPodIn(d.plan.Objects)
	if former == nil || next == nil || reflect.DeepEqual(former, next) {
		return migrate()
	}
	err := d.step("Updating PostgreSQL for the migrations", func() error { return d.updatePostgres(ctx, next) })
	if err == nil {
		err = migrate()
	}
	if err == nil || ctx.Err() != nil { // An interrupted migration goes on.
		return err
	}
	return errors.Join(err, d.step("Returning PostgreSQL to its former settings", func() error { return d.updatePostgres(ctx, former) }))
}

// postgresPodIn returns the pod of the bundled PostgreSQL among the objects of a revision, or nil.
func (r *Release) postgresPodIn(objects []*unstructured.Unstructured) *corev1.PodTemplateSpec {
	set := findObject[appsv1.StatefulSet](objects, "StatefulSet", plan.ServerName(r.Name, "postgres"))
	if set == nil {
		return nil
	}
	return &set.Spec.Template
}

// findObject returns an object that the project's chart has rendered, or nil.
func findObject[T any](objects []*unstructured.Unstructured, kind, name string) *T {
	var found T
	i := slices.IndexFunc(objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == kind && o.GetName() == name })
	if i < 0 || projectchart.Convert(objects[i].Object, &found) != nil {
		return nil
	}
	return &found
}

// updatePostgres waits until the server is ready. One that was deleted is left to withPrerequisites.
func (d *Deployment) updatePostgres(ctx context.Context, pod *corev1.PodTemplateSpec) error {
	sets := d.Cluster.Clientset.AppsV1().StatefulSets(d.Namespace)
	selector := projectchart.PostgresSelector(d.Name)
	exists := false
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		live, err := sets.List(ctx, metav1.ListOptions{LabelSelector: selector})
		if err != nil || len(live.Items) == 0 {
			return err
		}
		exists = true
		live.Items[0].Spec.Template = *pod
		_, err = sets.Update(ctx, &live.Items[0], metav1.UpdateOptions{FieldManager: kubernetes.FieldManager})
		return err
	})
	if err != nil {
		return fmt.Errorf("update PostgreSQL: %w", err)
	}
	if !exists {
		return nil
	}
	return d.waitForPods(ctx, selector)
}

// deleteServer deletes a bundled server with its volume. The next revision creates both again.
func (r *Release) deleteServer(ctx context.Context, server string) error {
	if err := r.deleteAll(ctx, "apps/v1", "StatefulSet", []string{plan.ServerName(r.Name, server)}); err != nil {
		return err
	}
	return r.deleteAll(ctx, "v1", "PersistentVolumeClaim", []string{plan.ClaimName(r.Name, server)})
}

// isPostgresDown reports whether the release has a bundled PostgreSQL that is known not to be ready.
func (r *Release) isPostgresDown(ctx context.Context) bool {
	workloads, _ := r.Cluster.Workloads(ctx, r.Namespace, projectchart.PostgresSelector(r.Name)) // The backup reports the error.
	return slices.ContainsFunc(workloads, func(w kubernetes.Workload) bool { return !w.Done })
}

// replaceStuckServers deletes each outdated pod of a bundled server that is not ready. A StatefulSet would wait for it to
// become ready first, so neither a rollback nor a correction could undo a wrong image. What fails is left to the timeout.
func (r *Release) replaceStuckServers(ctx context.Context) {
	selector := metav1.ListOptions{LabelSelector: projectchart.ServerSelector(r.Name)}
	pods := r.Cluster.Clientset.CoreV1().Pods(r.Namespace)
	running, podsErr := pods.List(ctx, selector)
	servers, serversErr := r.Cluster.Clientset.AppsV1().StatefulSets(r.Namespace).List(ctx, selector) // It is newer than the pods.
	if errors.Join(podsErr, serversErr) != nil {
		return
	}
	for _, pod := range running.Items {
		isOutdated := slices.ContainsFunc(servers.Items, func(set appsv1.StatefulSet) bool {
			isObserved := set.Status.ObservedGeneration >= set.Generation
			return isObserved && metav1.IsControlledBy(&pod, &set) && pod.Labels[appsv1.StatefulSetRevisionLabel] != set.Status.UpdateRevision
		})
		if isOutdated && pod.DeletionTimestamp == nil && !kubernetes.PodReady(&pod) {
			_ = pods.Delete(ctx, pod.Name, *metav1.NewPreconditionDeleteOptions(string(pod.UID)))
		}
	}
}
