package installer

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// backupEnabled is the value that says whether the scheduler's backup runs.
var backupEnabled = []string{"schedulerBackup", "enabled"}

// backupStorageChoices are the flags that give the backup a volume.
const backupStorageChoices = "--set schedulerBackup.storageClassName=NAME for a StorageClass that works, " +
	"or --set schedulerBackup.existingClaim=NAME for a claim of your own"

func isBackup(claim kubernetes.Claim) bool { return claim.Name == kubernetes.SchedulerBackup }

// whyNoBackup returns why the backup of a rendered release would get no volume, or "". It also returns "" if the user
// has asked for the backup. others counts the scheduler's new claims by their class, because they compete for volumes
// that were created by hand.
func (v volumes) whyNoBackup(ctx context.Context, r *helm.Release, others map[string]int) (string, error) {
	enabled, _ := r.Values.Lookup(backupEnabled...)
	hasVolume := slices.ContainsFunc(v.before, func(claim kubernetes.Claim) bool { return claim.Bound && isBackup(claim) })
	if enabled == true || hasVolume {
		return "", nil
	}
	objects, err := byKey(r)
	if err != nil {
		return "", err
	}
	claim := objects["PersistentVolumeClaim "+v.namespace+" "+kubernetes.SchedulerBackup]
	if claim == nil {
		return "", nil
	}
	class, _, _ := unstructured.NestedString(claim.Object, "spec", "storageClassName")
	return v.storage.WhyNoVolumes(ctx, class, others[class]+1)
}

// removeBackups deletes the claim of the scheduler's backups with the option All, and otherwise says that it stays.
func (c *ControlPlane) removeBackups(ctx context.Context, r *UninstallPlan, report Reporter) error {
	if r.BackupClaim == "" {
		return nil
	}
	if !r.options.All {
		report.Info("The backups of the jobs stay in the volume of the claim %s. Delete them with --all", r.BackupClaim)
		return nil
	}
	if err := c.Storage.DeleteClaim(ctx, r.Namespace, r.BackupClaim); err != nil {
		return err
	}
	report.Info("Deleted the backups of the jobs, with the claim %s", r.BackupClaim)
	return nil
}
