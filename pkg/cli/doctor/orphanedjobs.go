package doctor

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// checkOrphanedJobs lists the namespaces that have jobs, and do not exist. Only the user knows whether their apps return.
func checkOrphanedJobs(ctx context.Context, s *snapshot) ([]Finding, error) {
	if !slices.ContainsFunc(s.services, func(service kubernetes.Service) bool {
		return service.Name == kubernetes.Scheduler && service.Namespace == s.namespace && service.Healthy
	}) {
		return nil, nil // checkControlPlane and checkScheduler report it
	}
	missing, err := s.namespacesOfOrphanedJobs(ctx)
	if err != nil {
		return nil, fmt.Errorf("look for jobs without a namespace: %w", err)
	}
	if len(missing) == 0 {
		return []Finding{okay("the namespaces of all jobs and reminders exist")}, nil
	}
	var found []Finding
	for _, name := range missing {
		argument := name
		if len(validation.IsDNS1123Label(name)) > 0 { // A sidecar outside the cluster can choose any text.
			argument = "NAMESPACE"
		}
		found = append(found, warn("the scheduler has jobs or reminders of the namespace %q, which does not exist", name).
			WithEffect(fmt.Sprintf(`they take space, and fire when apps of that namespace return; "dapr jobs -k -n %s" lists them`, argument)).
			WithFix("deploy those apps again or, if they are gone for good: dapr scheduler delete-all all -k -n %s --scheduler-namespace %s", argument, s.namespace))
	}
	return found, nil
}

func (s *snapshot) namespacesOfOrphanedJobs(ctx context.Context) ([]string, error) {
	conn, stop, err := s.scheduler(ctx)
	if err != nil {
		return nil, err
	}
	defer stop()
	names, err := installer.JobNamespaces(ctx, schedulerapi.NewAdminClient(conn))
	if err != nil {
		return nil, err
	}
	// The jobs are read first, so that a namespace which is created meanwhile does not count as missing.
	existing, err := s.Client.Clientset.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(existing.Items, func(n corev1.Namespace) bool { return n.Name == name })
	}), nil
}
