package doctor

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// checkDemand names the apps that are scaled to zero, and warns of those that their work does not wake.
func checkDemand(ctx context.Context, s *snapshot) ([]Finding, error) {
	apps, err := scaledtozero.List(ctx, s.Client.Clientset.AppsV1(), s.apps, func(namespace, id string) bool {
		return slices.ContainsFunc(s.pods, func(pod corev1.Pod) bool {
			if pod.Namespace != namespace {
				return false
			}
			app, ok := kubernetes.AppOf(&pod)
			return ok && app.ID == id && !app.Ended()
		})
	})
	switch {
	case forbidden(err):
		return []Finding{unchecked("demand", info("apps that are scaled to zero are not checked: %v", err)).WithFix(askAdministrator)}, nil
	case err != nil:
		return nil, err
	case len(apps) == 0:
		return []Finding{okay("no app is scaled to zero")}, nil
	}
	unknown := scaledtozero.AddDemand(ctx, apps, s.apps, s.scheduler)

	var found []Finding
	var resting []string
	now := s.Now()
	for _, app := range apps {
		name, work := app.Namespace+"/"+app.ID, app.Demand.Describe(now)
		switch {
		case app.Demand.Stuck(now):
			cause, fix := app.Demand.WhyStuck()
			found = append(found, warn("the app %s is asleep, and its work does not wake it: %s", name, work).
				WithEffect(cause).WithFix("%s; or: %s", fix, app.ScaleCommand()))
		case unknown != nil:
			resting = append(resting, name)
		default:
			resting = append(resting, fmt.Sprintf("%s (demand: %s)", name, work))
		}
	}
	if len(resting) > 0 {
		f := info("%s asleep: %s", quantity.Count(len(resting), "app"), few(resting))
		if unknown != nil {
			f = unchecked("demand", f).WithEffect("the demand is unknown: " + tenant.WhyNoScheduler(unknown))
		}
		found = append(found, f)
	}
	return found, nil
}
