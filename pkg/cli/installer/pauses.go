package installer

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// planPauses adds to the plan which work of the apps the upgrade will pause. newest is the last revision,
// which may have failed.
func (c *ControlPlane) planPauses(ctx context.Context, p *UpgradePlan, newest, next *helm.Release) error {
	old := p.previous.Manifest
	if p.unfinished {
		old += "\n---\n" + newest.Manifest
	}
	upgrade := UpgradePauses{Recreated: p.Recreated}
	var err error
	if upgrade.Old, err = kubernetes.DecodeObjects([]byte(old)); err != nil {
		return fmt.Errorf("manifest of revision %d: %w", newest.Revision, err)
	}
	if upgrade.New, err = kubernetes.DecodeObjects([]byte(next.Manifest)); err != nil {
		return fmt.Errorf("manifest of revision %d: %w", next.Revision, err)
	}
	if c.images.cluster != nil {
		// Without the pods, the manifests give a rougher estimate. checkPermissions reports a missing permission.
		if pods, err := c.images.cluster.CoreV1().Pods(p.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector}); err == nil {
			upgrade.Pods = pods.Items
		}
	}
	p.Pauses = upgrade.Sentences()
	if p.grown != nil {
		p.Pauses = append(p.Pauses, "The scheduler's pause can occur twice, because its new replicas are added in a second step")
	}
	return nil
}
