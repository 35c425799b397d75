package release

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// tryOwnServers logs in to the user's own servers before a restore stops the apps, so that a wrong password is no outage.
func (d *Deployment) tryOwnServers(ctx context.Context) error {
	isLoading := d.Facts.Restore != nil && d.Facts.Restore.IsLoading
	hasOwnServer := d.plan.Target.SharesPostgres || d.plan.Target.SharesRedis
	cron := findObject[batchv1.CronJob](d.plan.Objects, "CronJob", projectchart.BackupName(d.Name))
	if !isLoading || !hasOwnServer || cron == nil {
		return nil
	}
	target, err := json.Marshal(d.plan.Target)
	if err != nil {
		return err
	}
	err = d.step("Trying the logins to your servers", func() error {
		job, err := d.startBackupJob(ctx, withoutRelease(backupJob(cron, backupapi.Login, string(target))))
		if err != nil {
			return err
		}
		defer d.deleteBackupJob(ctx, job.Name)
		return d.awaitBackupJob(ctx, job, func(s jobState) bool { return s.isComplete })
	})
	if err != nil {
		return printable.KeepLines(fmt.Errorf("correct the address, the login or the rights of your server, and restore again: %w", err))
	}
	return nil
}

// withoutRelease removes from the Job of a backup all that exists only once its revision is installed. The program, its
// working directory and its logins remain.
func withoutRelease(job *batchv1.Job) *batchv1.Job {
	const work = "work"
	job.Spec.TTLSecondsAfterFinished = new(int32(keepEndedSeconds))
	delete(job.Spec.Template.Labels, stateapi.PodLabel)
	withoutServers(job)
	pod := &job.Spec.Template.Spec
	pod.ServiceAccountName = ""
	pod.Containers = slices.DeleteFunc(pod.Containers, func(c corev1.Container) bool { return c.Name != projectchart.BackupContainer })
	pod.Volumes = slices.DeleteFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name != work })
	program := &pod.Containers[0]
	program.VolumeMounts = slices.DeleteFunc(program.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name != work })
	return job
}
