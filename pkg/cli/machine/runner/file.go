package runner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// RunFile is a list of apps that run together.
type RunFile struct {
	// Path is the absolute path of the file, or apps.StandardInput.
	Path string
	// Name is the name set in the file, or "".
	Name string
	Apps []RunOptions
	// Partial reports whether Apps is only a subset of the file's apps. The others may already be running.
	Partial bool
}

// appStyles are the colours of the apps of a run file. Red is for errors.
var appStyles = []string{"36", "33", "32", "35", "34", "96", "93", "92", "95", "94"}

// RunTogether runs all apps of a run file until the last one has exited or a signal arrives. The apps start in
// the order of the file and are stopped in reverse order. If one cannot start, the others are stopped. If one
// exits later, the others keep running.
//
// After it returns, no process, socket or registry entry of the apps is left. code is 1 if an app
// has failed.
func RunTogether(ctx context.Context, f RunFile, s Streams) (code int, err error) {
	for i := range f.Apps {
		if err := f.Apps[i].Complete(); err != nil {
			return 1, fmt.Errorf("app %s: %w", f.Apps[i].AppID, err)
		}
		f.Apps[i].ignore.runFile = f.Path
	}
	if err := f.checkNotRunning(s.Report); err != nil {
		return 1, err
	}
	numberReplicas(f.Apps)
	if s.Brief {
		s.Report.Info("Starting %s", strings.Join(f.appIDs(), ", "))
	}
	c := &logs.Console{Color: s.Color}
	t := &together{Streams: s, console: c, announcer: fileAnnouncer{f, s, c}, stopFiles: true, runFile: f.Path, keepsCrashes: true}
	if err := t.run(ctx, f.Apps); err != nil || slices.ContainsFunc(slices.Concat(t.members, t.latest), (*member).failedForGood) {
		return 1, err
	}
	return 0, nil
}

// checkNotRunning returns an error if the apps of the file are already running. It warns about dependencies that
// will not be running.
func (f *RunFile) checkNotRunning(report Reporter) error {
	running, err := instances.List(f.Apps[0].Layout.Instances())
	if err != nil {
		return err
	}
	active, err := f.activeIDs(running)
	if err != nil {
		return err
	}
	ids := f.appIDs()
	for _, id := range active {
		switch {
		case f.Path == apps.StandardInput:
		case !f.Partial:
			return fmt.Errorf("the apps of %s are already running: stop them with \"dapr stop -f %s\"", f.Path, f.Path)
		case slices.Contains(ids, id):
			return fmt.Errorf("the app %s is already running: use \"dapr restart %s\", or \"dapr stop %s\" first", id, id, id)
		}
	}
	for _, app := range f.Apps {
		for _, id := range slices.Sorted(maps.Keys(app.DependsOn)) {
			runs := slices.Contains(ids, id) || slices.ContainsFunc(running, func(i instances.Instance) bool { return i.AppID == id })
			if !runs && app.DependsOn[id] != Completed {
				report.Warning("%s: it depends on the app %s, which does not run", app.AppID, id)
			}
		}
	}
	return nil
}

// activeIDs returns the file's apps that have a sidecar, or get one after their steps or the delay of a restart.
func (f *RunFile) activeIDs(running []instances.Instance) (ids []string, err error) {
	for _, i := range running {
		if i.Extended[instances.KeyRunFile] == f.Path && !apps.Abandoned(i) {
			ids = append(ids, i.AppID)
		}
	}
	inactive, err := apps.ListInactive(f.Apps[0].Layout.Instances())
	for _, a := range inactive {
		willStart := a.Prepares || a.Restarts
		if a.RunFile == f.Path && willStart {
			ids = append(ids, a.ID)
		}
	}
	return ids, err
}

func (f *RunFile) appIDs() []string {
	var ids []string
	for _, app := range f.Apps {
		if !slices.Contains(ids, app.AppID) {
			ids = append(ids, app.AppID)
		}
	}
	return ids
}

// fileAnnouncer prints the status lines of a run file, which name the app.
type fileAnnouncer struct {
	RunFile
	Streams
	console *logs.Console
}

func (v fileAnnouncer) introduce(r *run, index int) {
	style := appStyles[index%len(appStyles)]
	r.label, r.stopCommand = r.displayName()+": ", "dapr stop -f "+v.Path
	r.appPrefix, r.appStyle = "== APP - "+r.displayName()+" == ", style+";1"
	r.sidecarPrefix, r.sidecarStyle = "== DAPR - "+r.displayName()+" == ", style
	r.record[instances.KeyRunFile] = v.Path
	if v.Name != "" {
		r.record[instances.KeyRunName] = v.Name
	}
	switch {
	case !v.Brief:
		r.say(r.Report.Info, "Validating config and starting app %q", r.AppID)
	case r.again:
		r.say(r.Report.Info, "Starting %s again", r.displayName())
	}
}

func (fileAnnouncer) sidecarStarted(r *run, _ bool) {
	if !r.Brief || len(r.Command) == 0 { // the user starts such an app, and needs the ports
		r.say(r.Report.Info, "Started Dapr with app id %q. HTTP Port: %d. gRPC Port: %d", r.AppID, r.ports.http, r.ports.grpc)
	}
	if !r.Brief && r.logs.Both != nil {
		r.say(r.Report.Info, "Writing log files to directory : %s", r.LogFolder)
	}
	if len(r.Command) == 0 {
		r.warn("it has no command, so only its sidecar runs")
	}
}

func (v fileAnnouncer) up(r *run, last bool) {
	ids := strings.Join(v.appIDs(), " ")
	switch {
	case !last:
	case v.Background != nil && v.Partial:
		r.sayUp("You're up and running in the background! To stop: dapr stop %s", ids)
		v.Background.leave(allUp)
	case v.Partial:
		r.sayUp("You're up and running! Press Ctrl-C to stop %s.", ids)
	case v.Background != nil:
		r.sayUp("You're up and running in the background! To stop all apps: dapr stop -f %s", v.Path)
		v.Background.leave(allUp)
	default:
		r.sayUp("You're up and running! Press Ctrl-C to stop all apps.")
	}
}

func (v fileAnnouncer) notStarted(appID string, err error) {
	v.console.Say(v.Report.Failure, "App %s did not start: %v", appID, err)
}

func (fileAnnouncer) ended(r *run, result result, request *stopRequest) {
	if result.killed {
		r.warn(killedWarning)
	}
	switch {
	case result.err != nil:
		r.say(r.Report.Failure, "App %s: %v", r.displayName(), result.err)
	case !result.complete: // stopped before it started
	case result.code == 0 && r.Brief:
		r.say(r.Report.Success, "%s has ended", r.displayName())
	case result.code == 0:
		r.say(r.Report.Success, "%sExited App successfully", r.label)
	case request != nil:
		r.say(r.Report.Failure, "App %s exited with code %d", r.displayName(), result.code)
	default:
		r.say(r.Report.Failure, "App %s exited with code %d%s", r.displayName(), result.code, r.tail())
	}
}
