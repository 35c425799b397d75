package logs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/instances"
)

// Files are the logs of a run: one for each program, and one with the lines of both in
// the order in which they were printed, with prefixes. A program whose output goes only to the
// console has no file of its own.
type Files struct {
	App, Sidecar, Both *File
}

const logTime = "20060102150405"

// inFileName escapes the characters of an app id that Windows does not allow in the name of a file.
var inFileName = strings.NewReplacer("*", "%2a", ":", "%3a", `"`, "%22", "<", "%3c", ">", "%3e")

// Options say which logs a run has.
type Options struct {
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
		name := inFileName.Replace(o.AppID) + "_" + want.kind + "_" + now.Format(logTime) + ".log"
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

// latestLog returns the path of the log with all lines of an app's last run. If there is
// none, the error names the apps that have logs.
func latestLog(dir, appID string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the directory of logs: %w", err)
	}
	latest := make(map[string]string) // time of the last run by app id
	for _, e := range entries {
		if id, stamp, ok := splitLogName(e.Name()); ok {
			latest[id] = max(latest[id], stamp)
		}
	}
	name := inFileName.Replace(appID)
	stamp, ok := latest[name]
	switch {
	case len(latest) == 0:
		return "", fmt.Errorf("app %s has no logs: no app has run yet", appID)
	case !ok:
		return "", fmt.Errorf("app %s has no logs; apps with logs: %s", appID, strings.Join(slices.Sorted(maps.Keys(latest)), ", "))
	}
	return filepath.Join(dir, name+"_run_"+stamp+".log"), nil
}

func splitLogName(name string) (appID, stamp string, ok bool) {
	name, isLog := strings.CutSuffix(strings.TrimSuffix(name, olderSuffix), ".log")
	i := strings.LastIndex(name, "_run_")
	if !isLog || i < 0 {
		return "", "", false
	}
	stamp = name[i+len("_run_"):]
	_, err := time.Parse(logTime, stamp)
	return name[:i], stamp, err == nil
}
