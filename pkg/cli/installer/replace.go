package installer

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// Replacement is the revision that follows a release of Dapr's chart.
type Replacement struct {
	// Objects are the Kubernetes objects of the new revision.
	Objects []*unstructured.Unstructured
	// Warnings are about the values and the images.
	Warnings []string

	namespace string
	runner    helm.Runner
	request   helm.Request
	volumes   volumes
	images    imagePlan
}

// PlanReplacement renders the revision that replaces Dapr's, and runs the preflight checks, which do not change the
// cluster. It ignores the options Wait and Dev, and returns the same errors as Install.
func (c *ControlPlane) PlanReplacement(ctx context.Context, o InstallOptions) (*Replacement, error) {
	chart, err := c.chart()
	if err != nil {
		return nil, err
	}
	r := &Replacement{namespace: o.Namespace, request: helm.Request{Name: release, Chart: chart, Values: o.Values.Clone(), Timeout: o.Timeout}}
	c.setTag(r.request.Values)
	if r.runner, err = c.Helm(o.Namespace); err != nil {
		return nil, err
	}
	next, err := r.runner.PlanUpgrade(ctx, r.request)
	if err != nil {
		return nil, err
	}
	if r.volumes, err = c.checkVolumes(ctx, o.Namespace, next); err != nil {
		return nil, err
	}
	if r.volumes.lacking != "" {
		return nil, fmt.Errorf("the scheduler needs a volume, and %s; create that StorageClass, or use %s", r.volumes.lacking, StorageChoices)
	}
	if r.images, err = c.checkImages(ctx, r.request, next); err != nil {
		return nil, err
	}
	changed := r.volumes.leaveOut(r.request.Values)
	if changed || r.images.confined {
		if next, err = r.runner.PlanUpgrade(ctx, r.request); err != nil {
			return nil, err
		}
	}
	r.Warnings = slices.Concat(next.Warnings(), r.volumes.warnings(), r.images.warnings)
	if r.Objects, err = kubernetes.DecodeObjects([]byte(next.Manifest)); err != nil {
		return nil, fmt.Errorf("rendered chart: %w", err)
	}
	permissions := permissionsFor(r.Objects, "create", "delete", "get", "patch")
	if err := c.Cluster.RequirePermissions(ctx, slices.Concat(permissions, basePermissions(o.Namespace), waitPermissions(o.Namespace))); err != nil {
		return r, err
	}
	return r, c.checkWrites(ctx, o.Namespace)
}

// Replace applies the revision, and waits until its pods are ready. Dapr's StatefulSets must be gone. Unlike Upgrade, it
// undoes nothing when it fails.
func (c *ControlPlane) Replace(ctx context.Context, r *Replacement, report Reporter) error {
	if err := c.ApplyDefinitions(ctx, r.namespace); err != nil {
		return err
	}
	// Helm continues in the background when its context ends.
	if _, err := r.runner.Upgrade(context.WithoutCancel(ctx), r.request); err != nil {
		return err
	}
	return r.volumes.explain(ctx, c.waitReady(ctx, r.namespace, r.images, report))
}
