package installer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// Storage is the part of *kubernetes.Client for the scheduler's volumes. The methods are
// documented there.
type Storage interface {
	JobClaims(ctx context.Context, namespace string) ([]kubernetes.Claim, error)
	BackupClaim(ctx context.Context, namespace string) (*kubernetes.Claim, error)
	DeleteClaim(ctx context.Context, namespace, name string) error
	WhyNoVolumes(ctx context.Context, class string, count int) (string, error)
}

// StorageChoices are the flags of "dapr init -k" and "dapr upgrade -k" for a cluster that
// has no volume for the scheduler.
const StorageChoices = "--set dapr_scheduler.cluster.storageClassName=NAME for a StorageClass that works, " +
	"--set dapr_scheduler.cluster.inMemoryStorage=true to lose all jobs when the scheduler's pod ends, " +
	"--set dapr_scheduler.etcdEmbed=false --set 'dapr_scheduler.etcdClientEndpoints={HOST:2379}' for your own etcd, " +
	"or --set global.scheduler.enabled=false to do without"

// postgreSQLChoice precedes StorageChoices.
const postgreSQLChoice = "--set dapr_scheduler.postgresql.secretName=NAME for your PostgreSQL, "

// awaitsStorage is the value that leaves the scheduler out until the next upgrade.
var awaitsStorage = []string{"global", "scheduler", "awaitsStorage"}

// volumes are the scheduler's volumes before an installation or upgrade.
type volumes struct {
	storage   Storage
	namespace string
	before    []kubernetes.Claim
	// lacking is why the scheduler would get no volumes, or "".
	lacking string
	// backupLacking is why the backup that the chart adds by default would get no volume, or "".
	backupLacking string
}

// claims returns those of the scheduler and of its backup.
func (v volumes) claims(ctx context.Context) ([]kubernetes.Claim, error) {
	claims, err := v.storage.JobClaims(ctx, v.namespace)
	if err != nil {
		return nil, err
	}
	backup, err := v.storage.BackupClaim(ctx, v.namespace)
	if backup != nil {
		claims = append(claims, *backup)
	}
	return claims, err
}

// schedulerOf returns the scheduler's StatefulSet, or nil when the release has none.
func schedulerOf(r *helm.Release) (*appsv1.StatefulSet, error) {
	objects, err := kubernetes.DecodeObjects([]byte(r.Manifest))
	if err != nil {
		return nil, fmt.Errorf("manifest of revision %d: %w", r.Revision, err)
	}
	for _, o := range objects {
		if o.GetKind() == "StatefulSet" && o.GetName() == kubernetes.Scheduler {
			set := &appsv1.StatefulSet{}
			return set, runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, set)
		}
	}
	return nil, nil //nolint:nilnil // a release without a scheduler is not an error
}

func hasVolumes(set *appsv1.StatefulSet) bool {
	return set != nil && len(set.Spec.VolumeClaimTemplates) > 0
}

// checkVolumes finds out whether the scheduler of a rendered release, and its backup, would get their volumes. It
// returns the zero value if the scheduler needs none, or if the user lacks the permissions to check.
func (c *ControlPlane) checkVolumes(ctx context.Context, namespace string, r *helm.Release) (volumes, error) {
	set, err := schedulerOf(r)
	if err != nil || c.Storage == nil || !hasVolumes(set) {
		return volumes{}, err
	}
	v := volumes{storage: c.Storage, namespace: namespace}
	if v.before, err = v.claims(ctx); err != nil {
		return volumes{}, unlessForbidden(err)
	}
	var class string
	if name := set.Spec.VolumeClaimTemplates[0].Spec.StorageClassName; name != nil {
		class = *name
	}
	newClaims := make(map[string]int) // by their class
	hasJobs := slices.ContainsFunc(v.before, func(claim kubernetes.Claim) bool { return claim.Bound && !isBackup(claim) })
	if !hasJobs {
		newClaims[class] = kubernetes.SchedulerMembers(set)
		if v.lacking, err = c.Storage.WhyNoVolumes(ctx, class, newClaims[class]); err != nil || v.lacking != "" {
			return v, unlessForbidden(err)
		}
	}
	v.backupLacking, err = v.whyNoBackup(ctx, r, newClaims)
	return v, unlessForbidden(err)
}

func unlessForbidden(err error) error {
	if apierrors.IsForbidden(err) {
		return nil
	}
	return err
}

// leaveOut changes the values of a release, so that it lacks what would get no volume. It reports whether it has.
func (v volumes) leaveOut(values helm.Values) bool {
	switch {
	case v.lacking != "":
		values.Put(true, awaitsStorage...)
	case v.backupLacking != "":
		values.Put(false, backupEnabled...)
	default:
		return false
	}
	return true
}

// warnings tells the user what leaveOut leaves out.
func (v volumes) warnings() []string {
	if v.backupLacking != "" {
		return []string{"The scheduler's backup is turned off, so the jobs have only one copy: it needs a volume, and " + v.backupLacking +
			". To add it, run \"dapr upgrade -k --set schedulerBackup.enabled=true\" with " + backupStorageChoices}
	}
	if v.lacking == "" {
		return nil
	}
	return []string{
		"The scheduler is left out, so jobs and actor reminders are not available: it needs a volume, and " + v.lacking,
		"To add the scheduler, create that StorageClass and run \"dapr upgrade -k\", or run it with " + postgreSQLChoice + StorageChoices,
	}
}

// explain adds StorageChoices to the error of a scheduler that is still waiting for a volume. That
// happens if the driver of its StorageClass is not installed.
func (v volumes) explain(ctx context.Context, failure error) error {
	if notReady := (*kubernetes.NotReadyError)(nil); v.storage == nil || !errors.As(failure, &notReady) {
		return failure
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	claims, _ := v.claims(ctx) // the failure matters more
	for _, claim := range claims {
		switch {
		case claim.Bound:
		case isBackup(claim):
			return fmt.Errorf("%w\nThe backup's claim %s got no volume. Use %s, or --set schedulerBackup.enabled=false to do without", failure, claim.Name, backupStorageChoices)
		default:
			return fmt.Errorf("%w\nThe scheduler's claim %s got no volume. If its StorageClass is the cause, use %s", failure, claim.Name, StorageChoices)
		}
	}
	return failure
}

// deleteNew deletes the volume claims that a failed operation created. Otherwise the next attempt
// would reuse them, with their StorageClass and number of members. keepBound keeps bound claims,
// which may hold jobs.
func (v volumes) deleteNew(ctx context.Context, keepBound bool) error {
	if v.storage == nil {
		return nil
	}
	claims, err := v.claims(ctx)
	errs := []error{err}
	for _, claim := range claims {
		old := slices.ContainsFunc(v.before, func(b kubernetes.Claim) bool { return b.Name == claim.Name })
		if !claim.Bound || !old && !keepBound {
			errs = append(errs, v.storage.DeleteClaim(ctx, v.namespace, claim.Name))
		}
	}
	return errors.Join(errs...)
}

// planRevision renders the next revision. It leaves out a new scheduler or backup that would get no
// volumes, because the upgrade would wait for it in vain.
func (c *ControlPlane) planRevision(ctx context.Context, p *UpgradePlan) (*helm.Release, error) {
	next, err := p.runner.PlanUpgrade(ctx, p.request)
	if err != nil {
		return nil, err
	}
	if p.volumes, err = c.checkVolumes(ctx, p.Namespace, next); err != nil {
		return nil, err
	}
	running, err := schedulerOf(p.previous)
	if err != nil {
		return nil, err
	}
	if running != nil && p.volumes.lacking != "" {
		return nil, fmt.Errorf("nothing was changed: the scheduler needs a volume, and %s; create that StorageClass, or use %s", p.volumes.lacking, StorageChoices)
	}
	if !p.volumes.leaveOut(p.request.Values) {
		return next, nil
	}
	if p.store != nil {
		p.volumes.leaveOut(p.store.last)
	}
	return p.runner.PlanUpgrade(ctx, p.request)
}

// planGrowth postpones new members of the scheduler until the rest of the upgrade has succeeded.
// Members that are not ready cannot leave in a rollback, and one member alone has no quorum.
func (p *UpgradePlan) planGrowth(next *helm.Release) error {
	running, err := schedulerOf(p.previous)
	if err != nil {
		return err
	}
	planned, err := schedulerOf(next)
	if err != nil || !hasVolumes(running) || !hasVolumes(planned) || kubernetes.SchedulerMembers(planned) <= kubernetes.SchedulerMembers(running) {
		return err
	}
	grown := p.request
	p.grown, p.request.Values = &grown, grown.Values.Clone()
	p.request.Values.Put(kubernetes.SchedulerMembers(running), "dapr_scheduler", "replicaCount")
	return nil
}

// grow adds the members that planGrowth has postponed.
func (c *ControlPlane) grow(ctx context.Context, p *UpgradePlan, report Reporter) error {
	if p.grown == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	done := report.Spin("Adding members to the scheduler")
	_, err := p.runner.Upgrade(context.WithoutCancel(ctx), *p.grown)
	done(err)
	if err != nil {
		return fmt.Errorf("%w\nEverything else is upgraded. To add the members, run \"dapr upgrade -k --set dapr_scheduler.replicaCount=3\"", err)
	}
	if err := c.Cluster.WaitReady(ctx, p.Namespace, "app.kubernetes.io/name="+kubernetes.Scheduler, progress(report)); err != nil {
		return fmt.Errorf("%w\nEverything else is upgraded. Nothing was rolled back, and the new members join when their pods run. To go back, run \"dapr upgrade -k --set dapr_scheduler.replicaCount=1\"", err)
	}
	return nil
}

// planClaims finds the scheduler's claims, and returns the permissions that their removal
// needs.
func (c *ControlPlane) planClaims(ctx context.Context, r *UninstallPlan) ([]kubernetes.Permission, error) {
	if c.Storage == nil {
		return nil, nil
	}
	claims, err := volumes{storage: c.Storage, namespace: r.Namespace}.claims(ctx)
	for _, claim := range claims {
		if isBackup(claim) {
			r.BackupClaim = claim.Name
		} else {
			r.Claims = append(r.Claims, claim.Name)
		}
	}
	if len(claims) == 0 || !r.options.All {
		return nil, unlessForbidden(err)
	}
	return []kubernetes.Permission{{Verb: "delete", Resource: "persistentvolumeclaims", Namespace: r.Namespace}}, nil
}

// removeClaims deletes the scheduler's claims with the option All, and otherwise says that
// they stay.
func (c *ControlPlane) removeClaims(ctx context.Context, r *UninstallPlan, report Reporter) error {
	if len(r.Claims) == 0 {
		return nil
	}
	names := strings.Join(r.Claims, ", ")
	if !r.options.All {
		report.Info("Jobs and reminders stay for the next installation, in the volumes of the claims %s. Delete them with --all", names)
		return nil
	}
	for _, name := range r.Claims {
		if err := c.Storage.DeleteClaim(ctx, r.Namespace, name); err != nil {
			return err
		}
	}
	report.Info("Deleted all jobs and reminders, with the claims %s", names)
	return nil
}
