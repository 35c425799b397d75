package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// checkReplicas checks that each service outlasts the loss of a pod, and a drain.
func checkReplicas(ctx context.Context, s *snapshot) ([]Finding, error) {
	budgets, err := s.Client.Clientset.PolicyV1().PodDisruptionBudgets(s.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the disruption budgets: %w", err)
	}
	workloads, err := s.Client.Workloads(ctx, s.namespace, installation.ControlPlaneSelector)
	if err != nil {
		return nil, err
	}
	var single, scale, unprotected []string
	for _, service := range s.installed() {
		covers := func(b policyv1.PodDisruptionBudget) bool { return selects(b.Spec.Selector, service.pods[0]) }
		i := slices.IndexFunc(workloads, func(w kubernetes.Workload) bool { return w.Name == service.name })
		if i < 0 {
			continue // Its pods are about to be deleted or adopted.
		}
		// A rollout lowers the number of pods for a moment.
		switch replicas := max(len(service.pods), int(workloads[i].Wanted)); {
		case !service.worksWith(replicas-1, replicas):
			single = append(single, service.name)
			enough := 3
			if usesPostgreSQL(service.pods[0]) {
				enough = 2
			}
			scale = append(scale, fmt.Sprintf("kubectl scale %s/%s -n %s --replicas=%d", strings.ToLower(workloads[i].Kind), service.name, s.namespace, enough))
		case !slices.ContainsFunc(budgets.Items, covers):
			unprotected = append(unprotected, service.name)
		}
	}
	var found []Finding
	if len(single) > 0 {
		found = append(found, warn("too few replicas run for %s", few(single)).
			WithEffect("a service stops when one of its pods does").WithFix("%s", s.moreReplicas(ctx, scale)))
	}
	if len(unprotected) > 0 {
		found = append(found, warn("no disruption budget protects %s", few(unprotected)).
			WithEffect("an upgrade of the nodes can evict all replicas at once").WithFix("%s --enable-ha", s.reinstall()))
	}
	if len(found) == 0 {
		found = append(found, okay("each service has replicas and a disruption budget"))
	}
	return found, nil
}

// moreReplicas returns the command that undoes whatever keeps services at too few replicas. scale has the commands
// for services that somebody has scaled down with kubectl.
func (s *snapshot) moreReplicas(ctx context.Context, scale []string) string {
	var values helm.Values
	if release, _ := s.ControlPlane.Release(ctx, s.namespace); release != nil { // checkRelease reports the error
		values = release.Values
	}
	is := func(name, want string) bool {
		value, _ := values.Lookup(strings.Split(name, ".")...)
		return fmt.Sprint(value) == want
	}
	var flags []string
	if !is("global.ha.enabled", "true") {
		flags = append(flags, "--enable-ha")
	}
	for _, name := range []string{"global.ha.replicaCount", "dapr_scheduler.replicaCount"} {
		if is(name, "1") {
			flags = append(flags, "--unset "+name)
		}
	}
	if is("dapr_scheduler.cluster.inMemoryStorage", "true") && values.Text("dapr_scheduler", "postgresql", "secretName") == "" {
		return "give the scheduler a volume, as its own finding says; then: " + s.reinstall() + " --enable-ha"
	}
	if len(flags) == 0 {
		return strings.Join(scale, "; ")
	}
	return s.reinstall() + " " + strings.Join(flags, " ")
}
