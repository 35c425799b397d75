package installer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const schedulerChart = "dapr_scheduler"

var (
	postgreSQLSecret = []string{schedulerChart, "postgresql", "secretName"}
	moveJobsTo       = []string{schedulerChart, "moveJobsTo"}
	// storeValues are the values of the scheduler that say how it reaches a store.
	storeValues = map[schedulerapi.StoreKind][]string{
		schedulerapi.StoreEtcd:       {"cluster", "etcdEmbed", "etcdClientEndpoints", "etcdClientUsername", "etcdClientPassword"},
		schedulerapi.StorePostgreSQL: {"postgresql"},
	}
)

// A storeChange is an upgrade that changes the scheduler's kind of store. It has up to three revisions:
//
//  1. New images and immutable fields of other services come first. Only this revision is rolled back if it fails.
//  2. The scheduler gets both stores, and moves the jobs itself.
//  3. The scheduler keeps only the new store.
//
// The scheduler records where the jobs are, so a repeated command goes on from any point, in either direction.
type storeChange struct {
	to schedulerapi.StoreKind
	// moves is false if the jobs are already in the new store. Otherwise the plan's request is the second revision.
	moves bool
	// first is the plan of the first revision, or nil. last has the values of the third.
	first *UpgradePlan
	last  helm.Values
}

// endMove turns the values of a move into those that follow it.
func endMove(v helm.Values) {
	if schedulerapi.StoreKind(v.Text(moveJobsTo...)) == schedulerapi.StoreEtcd {
		v.Remove(postgreSQLSecret...)
	}
	v.Remove(moveJobsTo...)
}

// chosenValues returns a copy of the deployed values. An unfinished move to PostgreSQL has fixed the number of replicas
// for etcd, so that number comes from the revision before it.
func (p *UpgradePlan) chosenValues(ctx context.Context) (helm.Values, error) {
	v := p.previous.Values.Clone()
	if schedulerapi.StoreKind(v.Text(moveJobsTo...)) != schedulerapi.StorePostgreSQL {
		return v, nil
	}
	history, err := p.runner.History(ctx, release)
	if err != nil {
		return nil, fmt.Errorf("read the history of the release: %w", err)
	}
	for _, r := range history {
		if r.Status == helm.Superseded && r.Values.Text(moveJobsTo...) == "" {
			copyValues(v, r.Values, "replicaCount")
		}
	}
	return v, nil
}

// storeOf returns the store for values that move no jobs.
func storeOf(v helm.Values) schedulerapi.StoreKind {
	if v.Text(postgreSQLSecret...) != "" {
		return schedulerapi.StorePostgreSQL
	}
	return schedulerapi.StoreEtcd
}

// usesOnly reports whether a revision gives the scheduler no other store.
func usesOnly(r *helm.Release, kind schedulerapi.StoreKind) bool {
	return r.Values.Text(moveJobsTo...) == "" && storeOf(r.Values) == kind
}

// planStore finds out whether the scheduler's store changes. If the jobs must move, it changes the plan's request.
func (c *ControlPlane) planStore(ctx context.Context, p *UpgradePlan, newest *helm.Release) error {
	running, err := schedulerOf(p.previous)
	enabled, _ := p.request.Values.Lookup("global", "scheduler", "enabled")
	if err != nil || running == nil || enabled == false || c.images.cluster == nil {
		return err
	}
	if p.jobs, err = ReadJobStore(ctx, c.images.cluster, p.Namespace); unlessForbidden(err) != nil { // checkPermissions reports that
		return err
	}
	configured, moving := ConfiguredJobStore(running)
	if moving {
		configured = configured.Other()
	}
	from, to := cmp.Or(p.jobs.Store, configured), storeOf(p.request.Values)
	if from == to && usesOnly(p.previous, to) && usesOnly(newest, to) {
		return nil
	}
	p.store = &storeChange{to: to, moves: from != to, last: p.request.Values.Clone()}
	if !p.store.moves {
		return nil
	}
	// The chart refuses these values in the cluster until the jobs have moved, so they are checked without it.
	if _, err := p.request.Chart.Template(ctx, helm.Target{Release: release, Namespace: p.Namespace}, p.store.last); err != nil {
		return err
	}
	p.request.Values.Put(string(to), moveJobsTo...)
	return p.keepStore(ctx, p.request.Values, from)
}

// keepStore sets the values for a store as they were in the last revision that used it.
func (p *UpgradePlan) keepStore(ctx context.Context, v helm.Values, kind schedulerapi.StoreKind) error {
	history, err := p.runner.History(ctx, release)
	if err != nil {
		return fmt.Errorf("read the history of the release: %w", err)
	}
	// A failed revision may have wrong values, so it counts only if the deployed one does not have the store.
	for _, r := range slices.Backward(append(slices.Clone(history), p.previous)) {
		set, err := schedulerOf(r)
		if err != nil {
			return err
		}
		if set == nil || usesOnly(r, kind.Other()) {
			continue
		}
		copyValues(v, r.Values, storeValues[kind]...)
		if kind == schedulerapi.StoreEtcd {
			v.Put(kubernetes.SchedulerMembers(set), schedulerChart, "replicaCount")
		}
		return nil
	}
	if kind == schedulerapi.StorePostgreSQL {
		return fmt.Errorf("nothing was changed: the scheduler's jobs are in PostgreSQL; first name its Secret with --set %s.postgresql.secretName=NAME", schedulerChart)
	}
	return nil
}

// copyValues copies some values of the scheduler, or their absence.
func copyValues(to, from helm.Values, names ...string) {
	from = from.Clone()
	for _, name := range names {
		to.Remove(schedulerChart, name)
		if value, found := from.Lookup(schedulerChart, name); found {
			to.Put(value, schedulerChart, name)
		}
	}
}

// planMove adds a move's pause to a plan that is otherwise complete, and plans its first revision.
func (c *ControlPlane) planMove(ctx context.Context, p *UpgradePlan, o UpgradeOptions) (err error) {
	if p.store == nil || !p.store.moves {
		return nil
	}
	from := p.store.to.Other()
	p.Pauses = append(p.Pauses, fmt.Sprintf("The scheduler restarts twice to move its jobs from %s to %s, and also pauses while it copies them", from, p.store.to))
	if slices.Contains(p.Recreated, kubernetes.Scheduler) {
		p.Pauses = append(p.Pauses, "All pods of the scheduler restart together to get their volumes, so it pauses until they are ready")
	}
	recreatesOthers := slices.ContainsFunc(p.Recreated, func(name string) bool { return name != kubernetes.Scheduler })
	if risky := len(p.Images) > 0 || recreatesOthers; !risky || !usesOnly(p.previous, from) {
		return nil
	}
	o.Change = func(v helm.Values) error {
		clear(v)
		maps.Copy(v, p.request.Values.Clone())
		copyValues(v, p.previous.Values, "moveJobsTo", "postgresql", "replicaCount")
		ha, _ := p.previous.Values.Lookup("global", "ha", "enabled")
		v.Put(ha == true, "global", "ha", "enabled") // the old store keeps its number of replicas
		return nil
	}
	p.store.first, err = c.planUpgrade(ctx, o)
	return err
}

// changeStore is Upgrade for a plan with a storeChange.
func (c *ControlPlane) changeStore(ctx context.Context, p *UpgradePlan, report Reporter) error {
	s := p.store
	if s.first != nil {
		if err := c.Upgrade(ctx, s.first, report); err != nil {
			return err
		}
	} else if err := c.applyDefinitions(ctx, p, report); err != nil {
		return err
	}
	var err error
	if s.moves {
		err = c.rollOut(ctx, p, p.request.Values, fmt.Sprintf("Moving the scheduler's jobs to %s", s.to), report)
	}
	if err == nil {
		err = c.rollOut(ctx, p, s.last, fmt.Sprintf("Restarting the scheduler without %s", s.to.Other()), report)
	}
	if err != nil {
		return printable.KeepLines(fmt.Errorf("%w\nNothing was rolled back, because the jobs may have moved. Repeat the command, or go back to %s with the earlier value of %s.postgresql.secretName",
			err, s.to.Other(), schedulerChart))
	}
	if s.moves {
		report.Info("The scheduler's jobs are in %s. Their copy in %s is outdated, and you can delete it", s.to, s.to.Other())
	}
	return nil
}

// rollOut creates a revision, and waits until its scheduler serves from the new store.
func (c *ControlPlane) rollOut(ctx context.Context, p *UpgradePlan, v helm.Values, step string, report Reporter) error {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	request := p.request
	request.Values = v
	done := report.Spin(step)
	err := c.replaceScheduler(ctx, p, request)
	done(err)
	if err != nil {
		return err
	}
	if err := c.waitReady(ctx, p.Namespace, p.images, report); err != nil {
		return err
	}
	err = wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		jobs, _ := ReadJobStore(ctx, c.images.cluster, p.Namespace) // the next attempt may succeed
		return jobs.Store == p.store.to, nil
	})
	if err != nil {
		return fmt.Errorf(`the scheduler has not confirmed that its jobs are in %s; see "dapr logs -k %s": %w`, p.store.to, kubernetes.Scheduler, err)
	}
	return nil
}

// replaceScheduler upgrades the release. It looks at the cluster and not at the last revision, which an interrupted
// command leaves behind. The old pods serve until the new StatefulSet exists.
func (c *ControlPlane) replaceScheduler(ctx context.Context, p *UpgradePlan, request helm.Request) error {
	next, err := p.runner.PlanUpgrade(ctx, request)
	if err != nil {
		return err
	}
	planned, err := schedulerOf(next)
	if err != nil {
		return err
	}
	running, err := c.images.cluster.AppsV1().StatefulSets(p.Namespace).Get(ctx, kubernetes.Scheduler, metav1.GetOptions{})
	if err == nil && !slices.EqualFunc(running.Spec.VolumeClaimTemplates, planned.Spec.VolumeClaimTemplates, sameClass) {
		_, err = c.Cluster.Orphan(ctx, p.Namespace, kubernetes.Scheduler)
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	if _, err := p.runner.Upgrade(context.WithoutCancel(ctx), request); err != nil {
		return err
	}
	return c.deleteStuckPods(ctx, p.Namespace, planned)
}

func sameClass(a, b corev1.PersistentVolumeClaim) bool {
	return equality.Semantic.DeepEqual(a.Spec.StorageClassName, b.Spec.StorageClassName)
}

// deleteStuckPods deletes the scheduler's old pods that a rolling update may never replace: those that are not ready,
// and those that lack the volume for etcd, whose members become ready only together.
func (c *ControlPlane) deleteStuckPods(ctx context.Context, namespace string, set *appsv1.StatefulSet) error {
	api := c.images.cluster.CoreV1().Pods(namespace)
	pods, err := api.List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(set.Spec.Selector)})
	if err != nil {
		return fmt.Errorf("list the pods of the scheduler: %w", err)
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		old := !slices.Equal(pod.Spec.Containers[0].Args, set.Spec.Template.Spec.Containers[0].Args)
		lacksVolume := hasVolumes(set) && !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == set.Spec.VolumeClaimTemplates[0].Name })
		unready := len(pod.Status.ContainerStatuses) == 0 || slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return !s.Ready })
		if stuck := lacksVolume || old && unready; !stuck {
			continue
		}
		err := api.Delete(ctx, pod.Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(pod.UID))})
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return fmt.Errorf("delete the pod %s: %w", pod.Name, err)
		}
	}
	return nil
}
