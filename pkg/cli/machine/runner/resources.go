package runner

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// reportResources prints which files have won over the default components, and the mistakes for which the sidecar has
// ignored resources. Its log says both, but may not be on the screen.
func (r *run) reportResources() {
	running, _ := instances.List(r.Layout.Instances()) // announce has warned of a registry that does not work
	i := slices.IndexFunc(running, func(i instances.Instance) bool { return i.PID == r.sidecar.PID })
	if i < 0 {
		return
	}
	for _, text := range running[i].Settings.Replaced {
		r.say(r.Report.Info, "%s", r.label+text)
	}
	if r.adviserHasLog {
		return
	}
	for _, text := range running[i].Settings.Errors {
		r.warn("a resource is ignored: " + text)
	}
}

// sayUp prints the line that ends the start. If a sidecar of this command ignores resources, or something that an app
// uses cannot work, it is a warning. Its text still begins as usual, because scripts wait for that.
func (r *run) sayUp(format string, args ...any) {
	var outages []string
	if r.Adviser != nil {
		outages = r.Adviser.Outages(context.Background())
	}
	running, _ := instances.List(r.Layout.Instances()) // announce has warned of a registry that does not work
	own := slices.DeleteFunc(running, func(i instances.Instance) bool { return i.Extended[instances.KeyCLIPID] != strconv.Itoa(os.Getpid()) })
	report := r.Report.Success
	if outages = append(outages, unreadyComponents(own)...); len(outages) > 0 {
		report = r.Report.Warning
		format += " (But these do not work: %s.)"
		args = append(args, strings.Join(outages, ", "))
	}
	if slices.ContainsFunc(own, func(i instances.Instance) bool { return len(i.Settings.Errors) > 0 }) {
		report = r.Report.Warning
		format += ` (But resources with mistakes are ignored: "dapr doctor" lists them.)`
	}
	r.say(report, format, args...)
}

// unreadyComponent matches a component in the list of reasons for which a sidecar is not ready.
var unreadyComponent = regexp.MustCompile(`(?:\[|; )(component \S+): `)

// unreadyComponents asks the sidecars again, because a server may have come up while the apps were starting.
func unreadyComponents(sidecars []instances.Instance) (names []string) {
	for _, i := range sidecars {
		_, reason, _ := sidecarapi.Of(i).Outbound(context.Background()) // the end of a sidecar has its own message
		for _, match := range unreadyComponent.FindAllStringSubmatch(reason, -1) {
			names = append(names, "the "+match[1]+" of "+i.AppID)
		}
	}
	slices.Sort(names)
	return slices.Compact(names) // an app can have replicas
}
