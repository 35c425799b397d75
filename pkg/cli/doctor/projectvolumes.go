package doctor

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/health"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// project is one that "dapr deploy" has deployed. It may have been removed since, because its record stays with its data.
type project struct {
	health.Project
	data *plan.Data
}

func (p project) String() string { return p.Namespace + "/" + p.Name }

// eachProject runs a check for several projects at a time. nothing is the finding if the check has none. It says nothing
// to a user who could not have deployed a project.
func (s *snapshot) eachProject(ctx context.Context, nothing Finding, check func(context.Context, project) ([]Finding, error)) ([]Finding, error) {
	ours := metav1.ListOptions{LabelSelector: podapi.ManagedByLabel + "=" + kubernetes.FieldManager}
	leases, err := s.Client.Clientset.CoordinationV1().Leases(s.apps).List(ctx, ours)
	if forbidden(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the Leases of projects: %w", err)
	}
	byProject := make([][]Finding, len(leases.Items))
	var group panics.Group
	group.SetLimit(sidecars.AtOnce)
	for i := range leases.Items {
		group.Go(func() error {
			lease := &leases.Items[i]
			data, err := plan.RecordIn(lease)
			if data == nil {
				return err
			}
			byProject[i], err = check(ctx, project{health.Project{Cluster: s.Client, Name: data.Name, Namespace: lease.Namespace, Exec: s.exec}, data})
			return err
		})
	}
	err = group.Wait()
	found := slices.Concat(byProject...)
	if len(found) == 0 && err == nil {
		found = append(found, nothing)
	}
	return found, err
}

// checkProjectVolumes looks for the projects whose data has vanished.
func checkProjectVolumes(ctx context.Context, s *snapshot) ([]Finding, error) {
	return s.eachProject(ctx, okay("no deployed project has lost a volume"), func(ctx context.Context, p project) (found []Finding, err error) {
		claims, err := s.Client.Clientset.CoreV1().PersistentVolumeClaims(p.Namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, fmt.Errorf("list the volumes of the project %s: %w", p.Name, err)
		}
		for _, name := range p.data.LostVolumes(claims.Items) {
			found = append(found, problem("the volume %s of the project %s has been deleted or replaced since its last deployment", name, p).
				WithEffect("its data is gone, unless you have restored a snapshot").
				WithFix(`deploy the project again, and follow the steps that the command names`))
		}
		return found, nil
	})
}
