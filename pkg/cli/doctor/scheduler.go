package doctor

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// checkScheduler checks that there is a scheduler, and that it does not lose its jobs.
func checkScheduler(ctx context.Context, s *snapshot) ([]Finding, error) {
	set, err := s.Client.Clientset.AppsV1().StatefulSets(s.namespace).Get(ctx, kubernetes.Scheduler, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return []Finding{s.noScheduler(ctx)}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the stateful set %s: %w", kubernetes.Scheduler, err)
	}
	members, pods := kubernetes.SchedulerMembers(set), 1
	if set.Spec.Replicas != nil {
		pods = int(*set.Spec.Replicas)
	}
	store, moving := installer.ConfiguredJobStore(set)
	jobs, err := installer.ReadJobStore(ctx, s.Client.Clientset, s.namespace)
	switch loss := s.Client.SchedulerLoss(ctx, s.namespace); {
	case moving:
		return []Finding{warn("the move of the scheduler's jobs to %s is not finished", store).WithEffect("the scheduler needs both etcd and PostgreSQL to start").
			WithFix("%s", s.reinstall())}, nil
	case jobs.Store != "" && jobs.Store != store:
		return []Finding{problem("the scheduler is set up for %s, but its jobs are in %s", store, jobs.Store).WithEffect("the scheduler does not start, so jobs, reminders and workflows wait").
			WithFix("undo that change, or move the jobs: with GitOps, roll out dapr_scheduler.moveJobsTo=%s; otherwise: %s", string(store), s.reinstall())}, nil
	case pods == 0, pods != members && store == schedulerapi.StoreEtcd:
		return []Finding{problem("%s is scaled to %d, but needs %s", set.Name, pods, quantity.Count(members, "pod")).
			WithEffect("jobs and reminders fire only while most of its members run, and further pods cannot join them").
			WithFix("kubectl scale statefulset/%s -n %s --replicas=%d", set.Name, s.namespace, members)}, nil
	case err != nil:
		return nil, err
	case loss != "" && !kubernetes.SchedulerInMemory(set):
		return []Finding{warn("%s", loss).WithEffect("sidecars restore the timers of workflows, but not jobs and the reminders of actors").
			WithFix(`dapr scheduler import -k --keep-existing -f BACKUP, or let the apps create them again; then: kubectl patch configmap %s -n %s -p '{"data":{"%s":null}}'`,
				schedulerapi.RecoveryConfigMap, s.namespace, schedulerapi.LostKey)}, nil
	case store == schedulerapi.StorePostgreSQL:
		return []Finding{okay("the scheduler keeps its jobs in your PostgreSQL")}, nil
	case len(set.Spec.VolumeClaimTemplates) > 0:
		return []Finding{okay("the scheduler keeps its jobs on %s", quantity.Count(members, "volume"))}, nil
	case kubernetes.SchedulerInMemory(set):
		return []Finding{warn("the scheduler keeps its jobs in memory").WithEffect("all jobs and reminders are lost when its pod ends").
			WithFix("dapr scheduler export -k -o FILE; %s --set dapr_scheduler.cluster.inMemoryStorage=false; dapr scheduler import -k -f FILE", s.reinstall())}, nil
	}
	return []Finding{okay("the scheduler keeps its jobs in your etcd")}, nil
}

// noScheduler returns the finding for a control plane without the scheduler's StatefulSet.
func (s *snapshot) noScheduler(ctx context.Context) Finding {
	const effect = "apps cannot use jobs and actor reminders"
	if slices.ContainsFunc(s.services, func(service kubernetes.Service) bool {
		return service.Name == kubernetes.Scheduler && service.Namespace == s.namespace
	}) {
		return problem("there is no StatefulSet %s in the namespace %s", kubernetes.Scheduler, s.namespace).WithEffect(effect).WithFix("%s", s.reinstall())
	}
	enable := s.reinstall() + " --set global.scheduler.enabled=true"
	if why, _ := s.Client.WhyNoVolumes(ctx, "", 1); why != "" { // an error only hides the reason
		return info("the control plane has no scheduler, and %s", why).WithEffect(effect).WithFix("%s, with %s", enable, installer.StorageChoices)
	}
	return info("the control plane has no scheduler").WithEffect(effect).WithFix("%s", enable)
}
