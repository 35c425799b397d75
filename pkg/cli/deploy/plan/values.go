package plan

import (
	"path"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// checkForgottenValues refuses to let values return to their defaults by accident. For example, the user deploys a fix
// without the earlier --set apps.orders.service=LoadBalancer, which would delete the Service and release its address.
func (p *planner) checkForgottenValues() {
	forgotten := slices.DeleteFunc(slices.Clone(p.Cluster.LastValues.Overrides), func(name string) bool {
		isRemembered := strings.HasPrefix(name, "postgres.tablePrefixes.") || strings.HasPrefix(name, "redis.keyPrefixes.")
		wasInFile := slices.Contains(p.Cluster.LastValues.EnvironmentValues, name) // To remove it there is no accident.
		return isRemembered || wasInFile || p.isOfRemovedApp(name) || slices.Contains(p.Values.Overrides, name)
	})
	fix := "repeat its --values and --set"
	if name := p.Values.Environment; name != "" {
		fix = "write that under values in " + path.Join(environment.DirName, name, environment.FileName)
	}
	if len(forgotten) > 0 && !p.ResetValues {
		p.refuse("the last deployment was given %s, and this one is not: %s, or add --reset-values to return to the defaults", strings.Join(forgotten, ", "), fix)
	}
}

func (p *planner) isOfRemovedApp(value string) bool {
	rest, isOfApp := strings.CutPrefix(value, "apps.")
	appID, _, _ := strings.Cut(rest, ".")
	_, exists := p.Values.Apps[appID]
	return isOfApp && !exists
}

// planReplicas stops the apps on request. It also keeps the replicas of an app that is handed to an autoscaler, because
// Kubernetes returns to one pod when the field is removed.
func (p *planner) planReplicas() {
	p.changeApps(func(appID string, app *projectchart.App) {
		autoscaled := p.Values.App(appID).Autoscaled
		current := p.Cluster.Replicas[appID]
		wouldShrink := autoscaled != nil && *autoscaled && current > 1 && p.hasReplicasField(appID)
		switch {
		case p.NoStart:
			app.Autoscaled = new(false)
			app.Replicas = new(0)
		case wouldShrink:
			app.Autoscaled = new(false)
			app.Replicas = new(current)
		}
	})
}

func (p *planner) hasReplicasField(appID string) bool {
	return slices.ContainsFunc(Deployments(p.Cluster.Installed), func(o *unstructured.Unstructured) bool {
		_, exists, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "replicas")
		return exists && o.GetName() == appID
	})
}
