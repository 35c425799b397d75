package migration

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	placement = "dapr-placement-server"
	// stopSeconds is how long a pod of Dapr's scheduler or placement may take to end. The last members wait in vain for a
	// majority, and etcd has on disk what it has acknowledged.
	stopSeconds = 5
)

// find returns an object of a new revision, or nil.
func find(r *installer.Replacement, kind, name string) *unstructured.Unstructured {
	for _, o := range r.Objects {
		if o.GetKind() == kind && o.GetName() == name {
			return o
		}
	}
	return nil
}

// removeStateful removes the scheduler and placement, whose members cannot be replaced one by one: ours and Dapr's
// would not understand each other. Their volume claims stay.
func (m *Migration) removeStateful(ctx context.Context) error {
	names := []string{kubernetes.Scheduler, placement}
	for _, name := range names {
		if err := gone(m.cluster.Clientset.AppsV1().StatefulSets(m.Namespace).Delete(ctx, name, metav1.DeleteOptions{})); err != nil {
			return fmt.Errorf("delete the StatefulSet %s: %w", name, err)
		}
	}
	return until(ctx, func(ctx context.Context) error {
		for _, name := range names {
			pods, err := m.podsOf(ctx, name)
			if err == nil {
				err = m.deletePods(ctx, pods, new(int64(stopSeconds)))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// deletePods deletes pods, and returns an error unless there were none. With nil for seconds, each has its own grace period.
func (m *Migration) deletePods(ctx context.Context, pods []corev1.Pod, seconds *int64) error {
	for i := range pods {
		pod := &pods[i]
		if has := pod.DeletionGracePeriodSeconds; has != nil && (seconds == nil || *has <= *seconds) {
			continue
		}
		options := metav1.DeleteOptions{GracePeriodSeconds: seconds, Preconditions: metav1.NewUIDPreconditions(string(pod.UID))}
		if err := gone(m.cluster.Clientset.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, options)); err != nil {
			return fmt.Errorf("delete the pod %s/%s: %w", pod.Namespace, pod.Name, err)
		}
	}
	if len(pods) > 0 {
		return fmt.Errorf("the pod %s/%s has not ended", pods[0].Namespace, pods[0].Name)
	}
	return nil
}

// unblockedHelm returns the release's runner, after it has ended what a killed run has left pending.
func (m *Migration) unblockedHelm(ctx context.Context) (helm.Runner, error) {
	runner, err := m.installer.Helm(m.Namespace)
	if err != nil {
		return nil, err
	}
	newest, err := runner.Status(ctx, release)
	if err == nil && newest.Status == helm.Pending {
		err = runner.Abandon(ctx, release)
	}
	return runner, err
}

func (m *Migration) install(ctx context.Context) error {
	values, err := m.readValues(valuesFile)
	if err != nil {
		return err
	}
	if err := m.change(values); err != nil {
		return err
	}
	if _, err := m.unblockedHelm(ctx); err != nil {
		return err
	}
	if err := m.keepTrustOutOfChart(ctx); err != nil {
		return err
	}
	r, err := m.installer.PlanReplacement(ctx, installer.InstallOptions{Namespace: m.Namespace, Values: values, Timeout: m.Timeout})
	if err != nil {
		return err
	}
	if err := m.writeValues(valuesFile, values); err != nil {
		return err
	}
	if find(r, "ConfigMap", schedulerapi.RecoveryConfigMap) != nil {
		if err := installation.CloseScheduler(ctx, m.cluster.Clientset, m.Namespace, release); err != nil {
			return err
		}
	}
	if err := m.installer.Replace(ctx, r, m.report); err != nil {
		return err
	}
	return m.restoreTrust(ctx)
}

// Undo returns to Dapr's control plane, with the jobs on its volumes. Like Run, it can be repeated.
func (m *Migration) Undo(ctx context.Context) error {
	if !m.Undoable() {
		return printable.KeepLines(fmt.Errorf("nothing was changed: the jobs on Dapr's volumes may be out of date by now\n%s", m.State()))
	}
	m.warnOfLosses(ctx)
	m.record.Undoing = true
	if err := m.takeOver(ctx); err != nil {
		return err
	}
	all := []step{
		{doing: "Removing the new scheduler and placement", do: (*Migration).removeOurs},
		{doing: "Restoring Dapr's control plane", do: (*Migration).rollBack},
		{doing: "Admitting new pods", do: (*Migration).awaitInjector},
		{doing: "Removing the migration's own objects", do: (*Migration).finish},
	}
	if after(m.record.Done) < after("remove") { // Dapr's StatefulSets may still have the jobs in memory
		all = all[1:]
	}
	for n, s := range all {
		m.report.Info("Step %d of %d: %s", n+1, len(all), s.doing)
		if err := m.do(ctx, s); err != nil {
			return printable.KeepLines(fmt.Errorf("%w\n%s", err, m.State()))
		}
	}
	return nil
}

// removeOurs also deletes the imported copy of the jobs, which would be stale in the next migration.
func (m *Migration) removeOurs(ctx context.Context) error {
	if err := m.removeStateful(ctx); err != nil {
		return err
	}
	claims, err := m.cluster.JobClaims(ctx, m.Namespace)
	for _, claim := range claims {
		err = errors.Join(err, m.cluster.DeleteClaim(ctx, m.Namespace, claim.Name))
	}
	return errors.Join(err, gone(m.cluster.Clientset.CoreV1().ConfigMaps(m.Namespace).Delete(ctx, schedulerapi.RecoveryConfigMap, metav1.DeleteOptions{})))
}

// rollBack also creates Dapr's StatefulSets again, and removes the fence.
func (m *Migration) rollBack(ctx context.Context) error {
	runner, err := m.unblockedHelm(ctx)
	if err != nil {
		return err
	}
	keep, err := m.cluster.KeepTrust(ctx, m.Namespace)
	if err != nil {
		return err
	}
	if err := runner.Rollback(ctx, release, m.record.Revision, m.Timeout); err != nil {
		return err
	}
	if err := until(ctx, keep); err != nil {
		return err
	}
	// The backup matters only if a run was killed between these two, so the way back is open without it.
	if err := m.restoreTrust(ctx); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return m.cluster.WaitReady(ctx, m.Namespace, "app in (dapr-operator,dapr-sentry,dapr-sidecar-injector,"+placement+","+kubernetes.Scheduler+")", kubernetes.Progress{Problem: m.warnOf})
}

// awaitInjector admits pods, and waits until they get sidecars again.
func (m *Migration) awaitInjector(ctx context.Context) error {
	if err := m.admitPods(ctx); err != nil {
		return err
	}
	// Dapr's injector serves only controllers and some users, so only a real pod can show that it works.
	stuck := kubernetes.Once(m.warnOf)
	return until(ctx, func(ctx context.Context) error {
		for _, app := range m.record.Apps {
			if app.Move == Stop && app.Ready && !slices.Contains(m.Skip, app.String()) {
				if _, err := m.readyPods(ctx, app, stuck); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
