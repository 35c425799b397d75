package doctor

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// checkInUse reports what running sidecars say about their resources and their Configuration. Only they know
// their environment, and what they have left out.
func checkInUse(_ context.Context, m *Machine) ([]Finding, error) {
	running, err := m.alive()
	if err != nil || len(running) == 0 {
		return nil, err
	}
	linted, _, _ := m.lintDefaults() // checkResources reports these, and the error
	known := func(text string) bool {
		return slices.ContainsFunc(linted, func(e *resource.Error) bool {
			return strings.Contains(text, e.Error()) || e.Line > 0 && strings.Contains(text, fmt.Sprintf("%s:%d: ", e.File, e.Line))
		})
	}
	var found []Finding
	var apps [][]string // of each finding, because apps share files
	for _, i := range running {
		for _, f := range about(i, inUseBy(i)) {
			if known(f.Found) {
				continue
			}
			n := slices.IndexFunc(found, func(other Finding) bool {
				return other.Found == f.Found && other.Fix == f.Fix && other.Namespace == f.Namespace
			})
			if n < 0 {
				n, found, apps = len(found), append(found, f), append(apps, nil)
			}
			apps[n] = append(apps[n], i.AppID)
		}
	}
	for n := range found {
		found[n].Found = few(slices.Compact(apps[n])) + ": " + found[n].Found
	}
	if len(found) == 0 && len(linted) == 0 {
		found = append(found, okay("no mistakes in the resources of %s", quantity.Count(len(running), "running sidecar")))
	}
	return found, nil
}

// inUseBy returns the findings about one sidecar's files, without the name of its app.
func inUseBy(i instances.Instance) []Finding {
	s := i.Settings
	edit := "edit the file; the app reads " + strings.Join(slices.Concat(s.Folders, s.Configurations), ", ")
	var found []Finding
	for _, text := range s.Errors {
		found = append(found, problem("%s", text).WithEffect("the sidecar leaves it out, or keeps the old version").WithFix("%s", edit))
	}
	for _, text := range s.Warnings {
		found = append(found, warn("%s", text).WithFix("%s", edit))
	}
	for _, what := range []instances.Default{instances.DefaultTraces, instances.DefaultMetrics, instances.DefaultHotReload} {
		if reason := s.Off[what]; reason != "" {
			found = append(found, info("%s", reason))
		}
	}
	return found
}

// notOpen returns findings for the components without which a sidecar is ready, such as those with ignoreErrors.
func notOpen(i instances.Instance) []Finding {
	var found []Finding
	for _, c := range i.Components {
		reported := slices.ContainsFunc(i.Settings.Errors, func(text string) bool { return strings.HasPrefix(c.Problem, text) })
		if !c.Open && c.Problem != instances.Starting && !reported {
			found = append(found, warn("the sidecar of %s has not opened the component %s: %s", i.AppID, c.Name, c.Problem).
				WithEffect("calls that use the component fail").WithFix("fix the cause; for details: dapr logs --app-id %s", i.AppID))
		}
	}
	return found
}

// testDir finds the temporary directory of "dapr test" in the command line of one of its sidecars.
var testDir = regexp.MustCompile(`^.* --resources-path (?:\\?")*(.*?` + testclock.RunPrefix + `\d+)[/\\]`)

// ofTest returns the finding for a sidecar of "dapr test", which has a registry of its own. command is its command line.
func (m *Machine) ofTest(pid int, command string) (f Finding, ok bool) {
	match := testDir.FindStringSubmatch(command)
	if match == nil {
		return Finding{}, false
	}
	entries, _ := instances.Inspect(instances.Folder(filepath.Join(match[1], layout.FolderName))) // it is gone if the test has just ended
	for _, e := range entries {
		if e.Alive && e.Err == nil && e.Instance.PID == pid && m.Abandoned(e.Instance) {
			return warn("the sidecar of %s (process %d) still runs, but the \"dapr test\" that started it has ended", e.Instance.AppID, pid).
				WithEffect("it keeps running").WithFix("dapr stop --runtime-path %s --app-id %s", match[1], e.Instance.AppID), true
		}
	}
	return okay("process %d is a sidecar of a running \"dapr test\"", pid), true
}
