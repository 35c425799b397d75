package standalone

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

	"github.com/hyperdapr/dapr/pkg/instances"
)

// logFiles are the logs of a run: one for each program, and one with the lines of both in
// the order in which they were printed, with prefixes. A program whose output goes only to the
// console has no file of its own.
type logFiles struct {
	app, sidecar, both *logFile
}

const logTime = "20060102150405"

// createLogs creates the log files of a run, and removes old ones.
func createLogs(o *RunOptions, now time.Time) (*logFiles, error) {
	own := cmp.Or(o.LogFolder, o.Layout.Logs())
	if running, err := instances.List(o.Layout.Instances()); err == nil { // else any log may be in use
		for _, folder := range slices.Compact([]string{o.Layout.Logs(), own}) {
			removeOldLogs(folder, running)
		}
	}
	l := &logFiles{}
	for _, want := range []struct {
		file         **logFile
		folder, kind string
		skip         bool
	}{
		{&l.both, o.Layout.Logs(), "run", false},
		{&l.app, own, "app", o.AppLog == ToConsole},
		{&l.sidecar, own, "daprd", o.SidecarLog == ToConsole},
	} {
		if want.skip {
			continue
		}
		if err := os.MkdirAll(want.folder, 0o700); err != nil {
			return nil, errors.Join(fmt.Errorf("create the folder for logs: %w", adviseFolder(err)), l.close())
		}
		name := o.AppID + "_" + want.kind + "_" + now.Format(logTime) + ".log"
		f, err := openLogFile(filepath.Join(want.folder, name), logLimit)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("create a log: %w", err), l.close())
		}
		*want.file = f
	}
	return l, nil
}

func (l *logFiles) close() error {
	var errs []error
	for _, f := range []*logFile{l.app, l.sidecar, l.both} {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	return errors.Join(errs...)
}

// latestLog returns the path of the log with all lines of an app's last run. If there is
// none, the error names the apps that have logs.
func latestLog(folder, appID string) (string, error) {
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the folder of logs: %w", err)
	}
	latest := make(map[string]string) // time of the last run by app id
	for _, e := range entries {
		if id, stamp, ok := splitLogName(e.Name()); ok {
			latest[id] = max(latest[id], stamp)
		}
	}
	stamp, ok := latest[appID]
	switch {
	case len(latest) == 0:
		return "", fmt.Errorf("app %s has no logs: no app has run yet", appID)
	case !ok:
		return "", fmt.Errorf("app %s has no logs; apps with logs: %s", appID, strings.Join(slices.Sorted(maps.Keys(latest)), ", "))
	}
	return filepath.Join(folder, appID+"_run_"+stamp+".log"), nil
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
