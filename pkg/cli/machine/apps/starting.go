package apps

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// ExplainMissing replaces an error that says that an app has no sidecar, if a run is about to start that app. Its user must
// wait, and not start it again. The new error wraps sidecarapi.ErrAppNotFound. An empty appID stands for any app, and dir is
// the registry.
func ExplainMissing(dir string, namespace sidecarapi.Namespace, appID string, missing error) error {
	notes, _ := ListInactive(dir) // missing is still true
	for _, a := range notes {
		isMeant := appID == "" || a.ID == appID
		isExcluded := namespace.Only && a.InNamespace() != cmp.Or(namespace.Name, "default")
		if awaited := a.awaited(); isMeant && !isExcluded && awaited != "" {
			return fmt.Errorf(`app ID %s %w: it is starting, and waits for %s; try again when it is up, or end its run with "dapr stop -f %s"`,
				a.ID, sidecarapi.ErrAppNotFound, awaited, a.RunFile)
		}
	}
	return missing
}

// awaited names what must happen before the app starts by itself. It returns "" if the app will not.
func (a Inactive) awaited() string {
	switch {
	case a.Prepares:
		return "the steps of its run file (" + strings.Join(a.WaitsFor, ", ") + ")"
	case len(a.WaitsFor) > 0:
		return strings.Join(a.WaitsFor, ", ")
	case a.Restarts:
		return "the delay of its restart"
	}
	return ""
}
