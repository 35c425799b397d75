package instances

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	stopSuffix    = ".stop"
	restartSuffix = ".restart"
)

// StopFile returns the path of the file through which "dapr stop" ends one app of a run file. A signal
// cannot say which app it means. Create it after the sidecar has registered: List removes it when the entry is gone.
func StopFile(folder string, sidecar int) string {
	return filepath.Join(folder, strconv.Itoa(sidecar)+stopSuffix)
}

// RestartFile returns the path of the file through which "dapr restart" reaches the CLI of an app. It lives as
// long as a StopFile.
func RestartFile(folder string, sidecar int) string {
	return filepath.Join(folder, strconv.Itoa(sidecar)+restartSuffix)
}

// removeRequests removes the stop files and restart files of sidecars that have no entry. It may fail: the next
// reader of the registry tries again.
func removeRequests(folder string) {
	files, _ := os.ReadDir(folder)
	names, _, err := entries(folder) // read later, so it has the entry of each file that is in use
	if err != nil {
		return
	}
	for _, f := range files {
		suffix := filepath.Ext(f.Name())
		end := "@" + strings.TrimSuffix(f.Name(), suffix)
		if (suffix == stopSuffix || suffix == restartSuffix) && !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, end) }) {
			_ = os.Remove(filepath.Join(folder, f.Name()))
		}
	}
}
