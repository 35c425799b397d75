package programs

import (
	"os"
	"path/filepath"
	"testing"
)

// WatchRaces returns an environment variable, as "NAME=value", with which a program and its children write
// the reports of the race detector to files. The test fails at its end if there is one, also from a process
// that was killed. Call it before registering the cleanup that ends the processes.
func WatchRaces(tb testing.TB) string {
	tb.Helper()
	dir := tb.TempDir()
	tb.Cleanup(func() {
		reports, err := os.ReadDir(dir)
		if err != nil {
			tb.Error(err)
		}
		for _, report := range reports {
			text, err := os.ReadFile(filepath.Join(dir, report.Name()))
			if err != nil {
				tb.Error(err)
			}
			tb.Errorf("the race detector reports about %s:\n%s", report.Name(), text)
		}
	})
	// By default, a program with the detector sleeps for a second before it exits.
	return `GORACE=atexit_sleep_ms=0 log_path="` + filepath.Join(dir, "process") + `"`
}
