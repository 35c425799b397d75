package installer

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// TryDatabase tests the scheduler's connection string in a short-lived pod, if the upgrade changes its Secret or moves
// the jobs. It fails unless the database has the scheduler's jobs, or can receive them.
func (c *ControlPlane) TryDatabase(ctx context.Context, p *UpgradePlan, report Reporter) error {
	pod, args, err := p.databaseCheck()
	if err != nil || pod == nil {
		return err
	}
	cluster, ok := c.Cluster.(*kubernetes.Client)
	if !ok {
		return fmt.Errorf("a trial needs a *kubernetes.Client, not a %T", c.Cluster)
	}
	done := report.Spin("Checking the scheduler's database")
	err = trial.Command(ctx, cluster, trial.Options{Namespace: p.Namespace, Timeout: p.timeout, Warn: report.Warning}, pod, args)
	done(err)
	if err != nil {
		return fmt.Errorf("nothing was changed, because the database in the Secret %s has not passed its check (--force skips it): %w", p.request.Values.Text(postgreSQLSecret...), err)
	}
	return nil
}

// databaseCheck returns the pod and the arguments for TryDatabase, or nil if there is nothing to check.
func (p *UpgradePlan) databaseCheck() (*corev1.PodTemplateSpec, []string, error) {
	changes := func(name string) bool {
		return p.request.Values.Text(schedulerChart, "postgresql", name) != p.previous.Values.Text(schedulerChart, "postgresql", name)
	}
	moves := p.store != nil && p.store.moves
	if needed := moves || changes("secretName") || changes("secretKey"); !needed {
		return nil, nil, nil
	}
	running, err := schedulerOf(p.previous)
	if err != nil {
		return nil, nil, err
	}
	set, err := schedulerOf(&helm.Release{Manifest: p.manifest})
	if err != nil || set == nil || SchedulerFlag(set, JobStoreConnectionFlag) == "" {
		return nil, nil, err
	}
	args := []string{"check-postgresql", JobStoreConnectionFlag + "=" + SchedulerFlag(set, JobStoreConnectionFlag), "--created=" + p.jobs.Created}
	if moves && p.store.to == schedulerapi.StorePostgreSQL {
		args = append(args, "--receives-jobs")
	}
	// The upgrade may have yet to create the service account, and the Secret for etcd.
	pod := &set.Spec.Template
	if running == nil {
		pod.Spec.ServiceAccountName = ""
	}
	pod.Spec.Containers[0].Env = slices.DeleteFunc(pod.Spec.Containers[0].Env, func(v corev1.EnvVar) bool { return v.Name == "SCHEDULER_ETCD_PASSWORD" })
	return pod, args, nil
}
