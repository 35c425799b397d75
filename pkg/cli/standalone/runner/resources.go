package runner

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/instances"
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
// uses cannot work, it is a warning. In a pipe or a file its text still begins as usual, because scripts wait for that.
func (r *run) sayUp(format string, args ...any) {
	outages := ""
	if r.Adviser != nil {
		outages = strings.Join(r.Adviser.Outages(context.Background()), ", ")
	}
	running, _ := instances.List(r.Layout.Instances()) // announce has warned of a registry that does not work
	ignores := func(i instances.Instance) bool {
		return i.Extended[instances.KeyCLIPID] == strconv.Itoa(os.Getpid()) && len(i.Settings.Errors) > 0
	}
	switch {
	case outages != "" && r.OutTerminal:
		r.say(r.Report.Warning, "Started, but these do not work: %s. The warnings above say why.", outages)
	case outages != "":
		r.say(r.Report.Warning, format+" (But these do not work: %s.)", append(args, outages)...)
	case slices.ContainsFunc(running, ignores):
		r.say(r.Report.Warning, format+" (But resources with mistakes are ignored: \"dapr doctor\" lists them.)", args...)
	default:
		r.say(r.Report.Success, format, args...)
	}
}
