package release

import (
	"context"
	"errors"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// isPrerequisite reports whether the pod of a migration may need an object of the release.
func (d *Deployment) isPrerequisite(o *unstructured.Unstructured) bool {
	if o.GetName() == projectchart.BackupName(d.Name) {
		return false
	}
	isOfServer := o.GetName() == plan.ServerName(d.Name, "postgres")
	return isOfServer || slices.Contains([]string{"ServiceAccount", "ConfigMap", "Secret", "PersistentVolumeClaim"}, o.GetKind())
}

// withPrerequisites calls migrate once the objects that migrations need exist. It creates the missing ones beside the
// release, and the next revision adopts them. After a failure, it deletes them again, except for the volumes.
func (d *Deployment) withPrerequisites(ctx context.Context, migrate func() error) error {
	objects, err := d.objectsOf(&helm.Release{Manifest: d.plan.Manifest})
	if err != nil {
		return err
	}
	missing, err := d.Cluster.Missing(ctx, slices.DeleteFunc(objects, func(o *unstructured.Unstructured) bool { return !d.isPrerequisite(o) }))
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		err = d.step("Creating what the migrations need", func() error { return d.createEarly(ctx, missing) })
	}
	if err == nil {
		err = migrate()
	}
	if err == nil || ctx.Err() != nil { // An interrupted migration goes on.
		return err
	}
	added := slices.DeleteFunc(missing, func(o *unstructured.Unstructured) bool {
		return !d.isNewObject(o) || o.GetKind() == "PersistentVolumeClaim"
	})
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	_, deleteErr := d.Cluster.Delete(ctx, added)
	return errors.Join(err, deleteErr)
}

// createEarly creates objects of the next revision, and waits for the server among them.
func (d *Deployment) createEarly(ctx context.Context, objects []*unstructured.Unstructured) error {
	for _, o := range objects {
		helm.MarkAsOwned(o, d.Name, d.Namespace)
	}
	if err := d.Cluster.Apply(ctx, objects); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	warn := func(p kubernetes.Problem) { d.UI.Warning("%s", p) }
	return d.Cluster.WaitReady(ctx, d.Namespace, projectchart.PostgresSelector(d.Name), kubernetes.Progress{Problem: warn})
}

// hasLeftovers reports whether a deployment that has made no revision has left anything, as far as the user can tell. The
// objects of an exported chart that Argo CD has installed have the same names, and do not count.
func (r *Release) hasLeftovers(ctx context.Context) bool {
	jobs, _ := r.migrationJobs(ctx) // A user who may not list them has not run any.
	return slices.ContainsFunc(jobs, func(job batchv1.Job) bool { return job.Annotations[checksumAnnotation] != "" }) || r.hasEarlyServer(ctx)
}

func (r *Release) hasEarlyServer(ctx context.Context) bool {
	service, err := r.Cluster.Clientset.CoreV1().Services(r.Namespace).Get(ctx, plan.ServerName(r.Name, "postgres"), metav1.GetOptions{})
	return err == nil && service.Annotations[helm.ReleaseAnnotation] == r.Name
}

// removeLeftovers deletes the Jobs of migrations, and a server that a killed deployment has started for them. No revision
// has these.
func (r *Release) removeLeftovers(ctx context.Context) error {
	if err := r.deleteMigrations(ctx, func(batchv1.Job) bool { return true }); err != nil && !apierrors.IsForbidden(err) {
		return err
	}
	if !r.hasEarlyServer(ctx) {
		return nil
	}
	server := []string{plan.ServerName(r.Name, "postgres")}
	for _, kind := range [][2]string{{"apps/v1", "StatefulSet"}, {"networking.k8s.io/v1", "NetworkPolicy"}, {"v1", "Service"}} {
		if err := r.deleteAll(ctx, kind[0], kind[1], server); err != nil {
			return err
		}
	}
	return nil
}
