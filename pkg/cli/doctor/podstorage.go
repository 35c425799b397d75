package doctor

import (
	"cmp"
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/resource/podstorage"
)

// checkPodStorage looks for components that split their data between replicas, or lose it at a restart.
func checkPodStorage(ctx context.Context, s *snapshot) ([]Finding, error) {
	components, _, err := load[*resource.Component](ctx, s, kubernetes.Components) // checkClusterResources reports the mistakes
	if err != nil {
		return nil, err
	}
	workloads, err := s.appWorkloads()
	if err != nil {
		return nil, err
	}
	var found []Finding
	for _, c := range components {
		found = append(found, storageRisks(c, workloads)...)
	}
	if len(found) == 0 {
		found = append(found, okay("no component keeps its data in a pod by accident"))
	}
	return found, nil
}

// storageRisks returns one finding for each risk that the component has in some app.
func storageRisks(c *resource.Component, workloads []trial.Workload) []Finding {
	unused, local := podstorage.Check(c, nil, nil)
	if !local {
		return nil
	}
	apps, loaded := make(map[podstorage.Risk][]string), false
	for _, w := range workloads {
		id := inject.AppID(w.Pod.Annotations)
		if w.Pod.Namespace != c.Namespace() || !c.InScope(id) {
			continue
		}
		loaded = true
		if risk, found := podstorage.Check(c, nil, kubernetes.SidecarMounts(w.Pod, w.ClaimTemplates, w.Replicated)); found {
			apps[risk] = append(apps[risk], cmp.Or(id, w.Name))
		}
	}
	if !loaded {
		return []Finding{info("the Component %s/%s (%s), which no app loads yet, %s", c.Namespace(), c.Name(), c.Spec.Type, unused.Cause).
			WithEffect(unused.Effect).WithFix("%s", unused.Fix)}
	}
	var found []Finding
	for risk, ids := range apps {
		slices.Sort(ids)
		found = append(found, warn("the Component %s/%s (%s) %s, in the pods of %s", c.Namespace(), c.Name(), c.Spec.Type, risk.Cause, few(slices.Compact(ids))).
			WithEffect(risk.Effect).WithFix("%s", risk.Fix))
	}
	slices.SortFunc(found, func(a, b Finding) int { return cmp.Compare(a.Found, b.Found) })
	return found
}
