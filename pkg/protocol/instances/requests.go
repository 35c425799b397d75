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
func StopFile(dir string, sidecar int) string {
	return filepath.Join(dir, strconv.Itoa(sidecar)+stopSuffix)
}

// RestartFile returns the path of the file through which "dapr restart" reaches the CLI of an app. It lives as
// long as a StopFile.
func RestartFile(dir string, sidecar int) string {
	return filepath.Join(dir, strconv.Itoa(sidecar)+restartSuffix)
}

// removeRequests removes the stop files and restart files of sidecars that have no entry. It may fail: the next
// reader of the registry tries again.
func removeRequests(dir string) {
	files, _ := os.ReadDir(dir)
	files = slices.DeleteFunc(files, func(f os.DirEntry) bool {
		suffix := filepath.Ext(f.Name())
		return suffix != stopSuffix && suffix != restartSuffix
	})
	if len(files) == 0 {
		return
	}
	names, _, err := entries(dir) // read later, so it has the entry of each file that is in use
	if err != nil {
		return
	}
	for _, f := range files {
		end := "@" + strings.TrimSuffix(f.Name(), filepath.Ext(f.Name()))
		if !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, end) }) {
			_ = os.Remove(filepath.Join(dir, f.Name()))
		}
	}
}
