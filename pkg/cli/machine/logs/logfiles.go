package logs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Files are the logs of a run: one for each program, and one with the lines of both in
// the order in which they were printed, with prefixes. A program whose output goes only to the
// console has no file of its own.
type Files struct {
	App, Sidecar, Both *File
}

const logTime = "20060102150405"

// ExitNote begins the line with which a run notes its app's exit in Files.Both, after the sidecar's prefix. The exit code follows.
const ExitNote = "The app exited with code "

// inFileName escapes the characters of an app id that Windows does not allow in the name of a file.
var inFileName = strings.NewReplacer("*", "%2a", ":", "%3a", `"`, "%22", "<", "%3c", ">", "%3e")

// Options say which logs a run has.
type Options struct {
	// Layout, as its ForNamespace returns it, says which project the logs belong to.
	Layout layout.Layout
	AppID  string
	// Folder is the directory of the logs of the app and of the sidecar; empty means that of Layout.
	Folder string
	// NoApp and NoSidecar leave out the file of one program.
	NoApp, NoSidecar bool
}

// Create creates the log files of a run, and removes old ones.
func Create(o Options, now time.Time) (*Files, error) {
	own := cmp.Or(o.Folder, o.Layout.Logs())
	if running, err := instances.List(o.Layout.Instances()); err == nil { // else any log may be in use
		for _, dir := range slices.Compact([]string{o.Layout.Logs(), own}) {
			removeOldLogs(dir, running)
		}
	}
	l := &Files{}
	for _, want := range []struct {
		file      **File
		dir, kind string
		skip      bool
	}{
		{&l.Both, o.Layout.Logs(), "run", false},
		{&l.App, own, "app", o.NoApp},
		{&l.Sidecar, own, "daprd", o.NoSidecar},
	} {
		if want.skip {
			continue
		}
		if err := os.MkdirAll(want.dir, 0o700); err != nil {
			return nil, errors.Join(fmt.Errorf("create the directory for logs: %w", layout.AdviseFolder(err)), l.Close())
		}
		name := ownerName(o.Layout, o.AppID) + "_" + want.kind + "_" + now.Format(logTime) + ".log"
		f, err := openLogFile(filepath.Join(want.dir, name), logLimit)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("create a log: %w", err), l.Close())
		}
		*want.file = f
	}
	l.Both.timed = true
	if own != o.Layout.Logs() && filepath.Base(filepath.Dir(own)) == layout.FolderName {
		hideFromGit(own)
	}
	return l, nil
}

// hideFromGit keeps a directory in the user's project out of "git status", unless it has rules already.
func hideFromGit(dir string) {
	if path := filepath.Join(dir, ".gitignore"); !layout.Exists(path) {
		_ = os.WriteFile(path, []byte("*\n"), 0o600) // the logs work without it
	}
}

// Close closes all files.
func (l *Files) Close() error {
	var errs []error
	for _, f := range []*File{l.App, l.Sidecar, l.Both} {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	return errors.Join(errs...)
}

// ownerName returns what the names of an app's logs begin with, such as "orders" or, in a project, "orders.shop-3fa91c".
// No app ID contains a dot.
func ownerName(l layout.Layout, appID string) string {
	if l.Project() == "" {
		return inFileName.Replace(appID)
	}
	return inFileName.Replace(appID) + "." + l.Project()
}

// lastRun is the newest log with all lines of one app.
type lastRun struct {
	// app is the app ID as it appears in the name of a file. project is a namespace, or "".
	app, project string
	stamp        string
}

// lastRuns returns those of all apps in all projects, sorted by app.
func lastRuns(l layout.Layout) ([]lastRun, error) {
	entries, err := os.ReadDir(l.Logs())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the directory of logs: %w", err)
	}
	stamps := make(map[string]string)
	for _, e := range entries {
		if owner, stamp, ok := splitLogName(e.Name()); ok {
			stamps[owner] = max(stamps[owner], stamp)
		}
	}
	var all []lastRun
	for owner, stamp := range stamps {
		app, project, _ := strings.Cut(owner, ".")
		all = append(all, lastRun{app, project, stamp})
	}
	slices.SortFunc(all, func(a, b lastRun) int { return cmp.Or(cmp.Compare(a.app, b.app), cmp.Compare(a.project, b.project)) })
	return all, nil
}

// latestLog returns the path of the log with all lines of an app's last run. If there is
// none, the error names the apps that have logs.
func latestLog(l layout.Layout, appID string) (string, error) {
	runs, err := lastRuns(l)
	if err != nil {
		return "", err
	}
	var apps, namespaces []string
	for _, run := range runs {
		isApp, isOwn := run.app == inFileName.Replace(appID), run.project == l.Project()
		switch {
		case isApp && isOwn:
			return filepath.Join(l.Logs(), ownerName(l, appID)+"_run_"+run.stamp+".log"), nil
		case isApp:
			namespaces = append(namespaces, cmp.Or(run.project, "default"))
		case isOwn:
			apps = append(apps, run.app)
		}
	}
	switch {
	case len(namespaces) > 0:
		return "", fmt.Errorf("app %s has no logs in this namespace; give another with --namespace: %s", appID, strings.Join(namespaces, ", "))
	case len(apps) > 0:
		return "", fmt.Errorf("app %s has no logs; apps with logs: %s", appID, strings.Join(apps, ", "))
	}
	return "", fmt.Errorf("app %s has no logs: no app has run yet", appID)
}

// Append opens the log with all lines of an app's last run, to add lines that are not from its programs.
func Append(l layout.Layout, appID string) (*File, error) {
	path, err := latestLog(l, appID)
	if err != nil {
		return nil, err
	}
	f := &File{path: path, limit: logLimit, timed: true}
	return f, f.open()
}

// LastProject returns the namespace of the isolated project in which an app has last started. It returns "" if that was
// in no project, or if the app has no logs.
func LastProject(l layout.Layout, appID string) string {
	runs, _ := lastRuns(l) // reading the log reports it
	var last lastRun
	for _, run := range runs {
		if run.app == inFileName.Replace(appID) && run.stamp > last.stamp {
			last = run
		}
	}
	return last.project
}

// writesTo reports whether a sidecar belongs to the project, if any, whose logs a layout means.
func writesTo(l layout.Layout, i instances.Instance) bool {
	return l.ForNamespace(i.Namespace).Project() == l.Project()
}

func splitLogName(name string) (owner, stamp string, ok bool) {
	name, isLog := strings.CutSuffix(strings.TrimSuffix(name, olderSuffix), ".log")
	i := strings.LastIndex(name, "_run_")
	if !isLog || i < 0 {
		return "", "", false
	}
	stamp = name[i+len("_run_"):]
	_, err := time.Parse(logTime, stamp)
	return name[:i], stamp, err == nil
}
