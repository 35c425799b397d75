package doctor

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// checkProjectVolumes looks for the projects of "dapr deploy" whose data has vanished. It says nothing to a user who
// could not have deployed one.
func checkProjectVolumes(ctx context.Context, s *snapshot) (found []Finding, err error) {
	ours := metav1.ListOptions{LabelSelector: podapi.ManagedByLabel + "=" + kubernetes.FieldManager}
	leases, err := s.Client.Clientset.CoordinationV1().Leases(s.apps).List(ctx, ours)
	if forbidden(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the Leases of projects: %w", err)
	}
	for i := range leases.Items {
		lease := &leases.Items[i]
		data, err := plan.RecordIn(lease)
		if err != nil {
			return found, err
		}
		if data == nil {
			continue
		}
		claims, err := s.Client.Clientset.CoreV1().PersistentVolumeClaims(lease.Namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return found, fmt.Errorf("list the volumes of the project %s: %w", data.Name, err)
		}
		for _, name := range data.LostVolumes(claims.Items) {
			found = append(found, problem("the volume %s of the project %s/%s has been deleted or replaced since its last deployment", name, lease.Namespace, data.Name).
				WithEffect("its data is gone, unless you have restored a snapshot").
				WithFix(`deploy the project again, and follow the steps that the command names`))
		}
	}
	if len(found) == 0 {
		found = append(found, okay("no deployed project has lost a volume"))
	}
	return found, nil
}
