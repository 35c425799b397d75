package installer

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// rootWarnings finds running sidecars that have no root certificate in common with the new installation.
func (c *ControlPlane) rootWarnings(ctx context.Context, o InstallOptions) []string {
	if c.images.cluster == nil {
		return nil
	}
	api := c.images.cluster.CoreV1()
	injected := metav1.ListOptions{LabelSelector: inject.LabelInjected + "=true"}
	pods, err := api.Pods("").List(ctx, injected)
	if err != nil { // The user may have permissions only in the namespace.
		pods, err = api.Pods(o.Namespace).List(ctx, injected)
	}
	if err != nil {
		return []string{fmt.Sprintf("Running sidecars were not checked for the root certificate that they trust: %v", err)}
	}
	roots := make(map[string][]byte)
	if secret, err := api.Secrets(o.Namespace).Get(ctx, installation.TrustBundle, metav1.GetOptions{}); err == nil {
		maps.Copy(roots, secret.Data)
	}
	if given := o.Values.Text("dapr_sentry", "tls", "root", "certPEM"); given != "" {
		roots[authority.AnchorsKey] = []byte(given)
	}
	others := slices.DeleteFunc(pods.Items, func(pod corev1.Pod) bool {
		anchors := kubernetes.SidecarAnchors(&pod)
		return !kubernetes.PodActive(&pod) || len(anchors) == 0 || installation.SharesRoot(roots, anchors)
	})
	if len(others) == 0 {
		return nil
	}
	return []string{
		fmt.Sprintf("This installation lacks the root certificate of %s, such as that of the pod %s/%s. Restart those apps, so that they can reach "+
			"the control plane. Workflow histories that were signed under that root are refused",
			quantity.Count(len(others), "running sidecar"), others[0].Namespace, others[0].Name),
		`If a file of "dapr backup" has that root, run "dapr uninstall -k", and then "dapr init -k --from-backup FILE"`,
	}
}
