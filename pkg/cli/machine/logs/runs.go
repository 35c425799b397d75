package logs

import (
	"net/url"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// AppsWithLogs returns the ids of the apps that have run, sorted.
func AppsWithLogs(l layout.Layout) ([]string, error) {
	runs, err := lastRuns(l)
	var ids []string
	for _, run := range runs {
		if run.project != l.Project() {
			continue
		}
		if id, err := url.PathUnescape(run.app); err == nil {
			run.app = id
		}
		ids = append(ids, run.app)
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}
