package clusterbackup

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// release is the name of the Helm release.
const release = "dapr"

// Installer has the methods of *installer.ControlPlane that a restore needs.
type Installer interface {
	Release(ctx context.Context, namespace string) (*helm.Release, error)
	InstallAnywhere(ctx context.Context, o installer.InstallOptions, report installer.Reporter) (string, error)
	Discard(ctx context.Context, namespace string) error
}

// Restore is the installation of a control plane from a file.
type Restore struct {
	Cluster
	File      *File
	Installer Installer
	Report    installer.Reporter
	// Values are the Helm values from the backup file, with the user's changes.
	Values helm.Values
	// Timeout limits the installation, and then the import of the jobs.
	Timeout time.Duration
	Now     time.Time

	// imports means that the scheduler turns sidecars away until it has the jobs.
	imports bool
	// restoredInto is Record.RestoredInto for this file.
	restoredInto string
}

// Run installs the control plane, waits until it is ready, and imports the jobs. It replaces no Secret, no job, and no
// release but that of an unfinished restore. So it can be repeated after an error or a kill.
func (r *Restore) Run(ctx context.Context) error {
	unfinished, err := r.check(ctx)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if unfinished {
		// Helm may have been killed halfway, and the values may have changed.
		done := r.Report.Spin("Removing the release of an unfinished restore")
		err := r.Installer.Discard(ctx, r.Namespace)
		done(err)
		if err != nil {
			return err
		}
	}
	options := installer.InstallOptions{Namespace: r.Namespace, Values: r.File.keepRoots(r.Values), Wait: true, Timeout: r.Timeout, Prepare: r.prepare}
	if err := r.install(ctx, options); err != nil {
		return err
	}
	refused, err := r.finish(ctx)
	if err != nil {
		return fmt.Errorf("the restore is not finished, so repeat the command: %w", err)
	}
	for _, job := range refused {
		r.Report.Warning("Not imported: %v", job)
	}
	if len(refused) > 0 {
		return fmt.Errorf("the control plane is restored, but %s could not be imported", quantity.Count(len(refused), "job"))
	}
	return nil
}

// check reports whether the namespace has the release of an unfinished restore.
func (r *Restore) check(ctx context.Context) (unfinished bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	kept, err := r.readAuthority(ctx)
	if apierrors.IsNotFound(err) {
		kept = &corev1.Secret{}
	} else if err != nil {
		return false, err
	}
	if last := recordIn(kept); last.Created.Equal(r.File.Created) {
		r.restoredInto = last.RestoredInto
	}
	installed, err := r.Installer.Release(ctx, r.Namespace)
	switch {
	case err != nil:
		return false, err
	case installed != nil && !recordIn(kept).Restoring:
		return false, fmt.Errorf(`a control plane is already installed in the namespace %s; to replace it, first run "dapr uninstall -k -n %[1]s", `+
			"which keeps its jobs and your resources", r.Namespace)
	case kept.Name == "":
		return false, r.File.checkAuthority(r.Values, r.Now)
	case !installation.SharesRoot(kept.Data, r.File.bundle().Anchors):
		return false, fmt.Errorf(`the namespace %s has another certificate authority than the backup; save its ca.crt if workflow histories were signed `+
			`under it, and run "kubectl delete secret,configmap %s -n %[1]s"`, r.Namespace, installation.TrustBundle)
	}
	return installed != nil, nil
}

// prepare creates what the pods need from their start.
func (r *Restore) prepare(ctx context.Context, hasScheduler bool) error {
	if jobs := len(r.File.Jobs.Records); jobs > 0 && !hasScheduler {
		return fmt.Errorf("the backup has %s, but the scheduler is disabled or would get no volume; enable it, and choose its storage with "+
			"--set dapr_scheduler.cluster.storageClassName=NAME or --set dapr_scheduler.postgresql.secretName=NAME", quantity.Count(jobs, "job"))
	}
	for _, secret := range append([]corev1.Secret{*r.File.restoredAuthority()}, r.File.Secrets...) {
		_, err := r.API.CoreV1().Secrets(r.Namespace).Create(ctx, &secret, metav1.CreateOptions{})
		if err := r.reportCreation(secretPrefix+secret.Name, err); err != nil {
			return err
		}
	}
	for _, configMap := range r.File.ConfigMaps {
		_, err := r.API.CoreV1().ConfigMaps(r.Namespace).Create(ctx, &configMap, metav1.CreateOptions{})
		if err := r.reportCreation(configMapPrefix+configMap.Name, err); err != nil {
			return err
		}
	}
	if err := r.SetRecord(ctx, Record{Created: r.File.Created, Restoring: true, RestoredInto: r.restoredInto}); err != nil {
		return err
	}
	hadScheduler := r.File.HasJobs || r.File.SchedulerData != ""
	r.imports = hadScheduler && hasScheduler
	if !r.imports {
		return nil
	}
	return installation.CloseScheduler(ctx, r.API, r.Namespace, release)
}

func (r *Restore) reportCreation(reference string, err error) error {
	switch {
	case err == nil:
		r.Report.Info("Restored the %s", reference)
	case apierrors.IsAlreadyExists(err):
		r.Report.Info("Kept the existing %s", reference)
	default:
		return fmt.Errorf("create the %s: %w", reference, err)
	}
	return nil
}

// finish returns an error for each job that the scheduler has refused.
func (r *Restore) finish(ctx context.Context) (refused []error, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if r.imports {
		// The scheduler may still elect its leader.
		for refused, err = r.importJobs(ctx); err != nil; refused, err = r.importJobs(ctx) {
			if !backoff.Sleep(ctx, time.Second) {
				return nil, fmt.Errorf("import the jobs within --timeout: %w", err)
			}
		}
	}
	if err := installation.OpenScheduler(ctx, r.API, r.Namespace); err != nil {
		return nil, err
	}
	record := r.File.Record()
	if len(refused) == 0 { // Otherwise the user may repeat the restore with a larger quota.
		record.RestoredInto = r.restoredInto
	}
	return refused, r.SetRecord(ctx, record)
}
