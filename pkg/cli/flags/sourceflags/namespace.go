package sourceflags

import (
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// workloadsTimeout limits the listing of a namespace's workloads.
const workloadsTimeout = 30 * time.Second

// WhyContext returns why a command without --namespace should use the namespace of the kubeconfig's context, or "" if it
// stays in default. That one comes first, because scripts for Dapr's CLI rely on it. An empty appID stands for any app.
// If the cluster fails, the command stays, and reports the failure itself.
func WhyContext(ctx context.Context, cluster *kubernetes.Client, appID string) string {
	if cluster.Namespace() == metav1.NamespaceDefault {
		return ""
	}
	switch found, err := hasApp(ctx, cluster, metav1.NamespaceDefault, appID); {
	case tenant.Forbidden(err):
		return "you may not list the pods of the namespace default"
	case found || err != nil:
		return ""
	}
	switch found, _ := hasApp(ctx, cluster, cluster.Namespace(), appID); {
	case !found:
		return ""
	case appID == "":
		return "the namespace default has no apps"
	}
	return "the namespace default has no app " + appID
}

// hasApp also finds an app without pods, if the user may list workloads.
func hasApp(ctx context.Context, cluster *kubernetes.Client, namespace, appID string) (bool, error) {
	matches := func(id string) bool { return appID == "" || id == appID }
	pods, err := cluster.Apps(ctx, namespace)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(pods, func(pod kubernetes.App) bool { return matches(pod.ID) }) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, workloadsTimeout)
	defer cancel()
	workloads, err := trial.Workloads(ctx, cluster, namespace)
	if tenant.Forbidden(err) {
		return false, nil
	}
	return slices.ContainsFunc(workloads, func(w trial.Workload) bool { return matches(inject.AppID(w.Pod.Annotations)) }), err
}
