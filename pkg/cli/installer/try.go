package installer

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
)

// Trial says whether pods would start with the images of a new revision. Each finding is one line.
type Trial struct {
	// ControlPlane is why the control plane's pods would not start, or "". If it is set, the apps are not tested.
	ControlPlane string
	// Failed lists the apps whose pods would not start, and Unproven lists what could not be tested.
	Failed, Unproven []string
	// Warnings are findings that need no decision from the user.
	Warnings []string
}

// TryUpgrade starts short-lived pods with the new images, where the control plane and the apps would run. It runs no app.
func (c *ControlPlane) TryUpgrade(ctx context.Context, p *UpgradePlan, report Reporter) (Trial, error) {
	objects, err := kubernetes.DecodeObjects([]byte(p.manifest))
	if err != nil {
		return Trial{}, fmt.Errorf("rendered chart: %w", err)
	}
	return c.try(ctx, p.Namespace, p.request, objects, report)
}

// TryReplacement tests the images of a replacement with short-lived pods, as TryUpgrade does for an upgrade.
func (c *ControlPlane) TryReplacement(ctx context.Context, r *Replacement, report Reporter) (Trial, error) {
	return c.try(ctx, r.namespace, r.request, r.Objects, report)
}

func (c *ControlPlane) try(ctx context.Context, namespace string, request helm.Request, objects []*unstructured.Unstructured, report Reporter) (Trial, error) {
	cluster, ok := c.Cluster.(*kubernetes.Client)
	if !ok {
		return Trial{}, fmt.Errorf("a trial needs a *kubernetes.Client, not a %T", c.Cluster)
	}
	server, err := cluster.ServerVersion(ctx)
	if err != nil {
		return Trial{}, err
	}
	o := trial.Options{Namespace: namespace, Objects: objects, Kubernetes: server.GitVersion, Timeout: request.Timeout, Warn: report.Warning}
	if namespaced, _ := request.Values.Lookup("global", "rbac", "namespaced"); namespaced == true {
		o.Scope = namespace
	}
	result, err := trial.Run(ctx, cluster, o)
	return Trial(result), err
}
