package logs

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// A directory keeps the logs of this many runs that have ended, and this many bytes of them.
const (
	oldRuns     = 100
	oldLogBytes = 200 << 20
)

// logName matches the names of all logs of runs. Its groups are the ownerName and the time of the run.
var logName = regexp.MustCompile(`^(.+)_(?:run|app|daprd)_(\d{14})\.log(?:\.1)?(?:\.times-v1)?$`)

// runLogs are the files of one run in a directory.
type runLogs struct {
	names   []string
	size    int64
	written time.Time
}

// removeOldLogs keeps the logs of running apps, and of the others the newest that fit into the limits.
// It touches no other file. What it cannot remove stays until the next run.
func removeOldLogs(dir string, running []instances.Instance) {
	entries, _ := os.ReadDir(dir)
	runs := make(map[[2]string]*runLogs)
	for _, e := range entries {
		name := logName.FindStringSubmatch(e.Name())
		if name == nil || isRunning(running, name[1], name[2]) {
			continue
		}
		info, err := e.Info()
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		key := [2]string(name[1:])
		if runs[key] == nil {
			runs[key] = &runLogs{}
		}
		run := runs[key]
		run.names, run.size = append(run.names, e.Name()), run.size+info.Size()
		if info.ModTime().After(run.written) {
			run.written = info.ModTime()
		}
	}
	kept, size := 0, int64(0)
	for _, run := range slices.SortedFunc(maps.Values(runs), func(a, b *runLogs) int { return b.written.Compare(a.written) }) {
		if kept < oldRuns && size+run.size <= oldLogBytes {
			kept, size = kept+1, size+run.size
			continue
		}
		for _, name := range run.names {
			_ = os.Remove(filepath.Join(dir, name))
		}
	}
}

// isRunning reports whether the logs with this ownerName and time may be those of a running sidecar. A run
// creates its logs, waits for the local service, and then starts the sidecar.
func isRunning(running []instances.Instance, owner, stamp string) bool {
	appID, _, _ := strings.Cut(owner, ".")
	return slices.ContainsFunc(running, func(i instances.Instance) bool {
		// A replica can start long after the first, whose logs it shares.
		if strings.HasSuffix(i.Extended[instances.KeySidecarLog], owner+"_daprd_"+stamp+".log") {
			return true
		}
		// Started has the time zone of the sidecar, which has the environment of its CLI.
		return inFileName.Replace(i.AppID) == appID && stamp <= i.Started.Format(logTime) && stamp >= i.Started.Add(-local.Timeout-sidecarapi.AnswerTimeout).Format(logTime)
	})
}
