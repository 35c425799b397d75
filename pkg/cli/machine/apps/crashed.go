package apps

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// crashMemory is how long a crash is reported after its run has ended. The user may have given up that project.
const crashMemory = 24 * time.Hour

// crashDir is beside the logs, because the registry has only what runs.
func crashDir(l layout.Layout) string { return filepath.Join(l.Logs(), "crashes") }

// KeepCrash keeps the note of an app that has crashed beyond the end of its run. It replaces an earlier one of the same replica.
func KeepCrash(l layout.Layout, a Inactive) error {
	a.RunEnded = time.Now()
	data, err := json.Marshal(note{version, a})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(crashDir(l), 0o700); err != nil {
		return err
	}
	name := sha256.Sum256(fmt.Appendf(nil, "%q %q %d", a.InNamespace(), a.ID, a.Replica))
	return atomicfile.WriteFile(filepath.Join(crashDir(l), fmt.Sprintf("%x%s", name[:16], noteSuffix)), data, 0o600)
}

// Crashed returns the apps of KeepCrash, and removes the notes that have expired or whose project is deleted.
func Crashed(l layout.Layout) ([]Inactive, error) {
	files, err := os.ReadDir(crashDir(l))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the crashed apps: %w", err)
	}
	var all []Inactive
	for _, f := range files {
		path := filepath.Join(crashDir(l), f.Name())
		a, ok := read(path)
		switch {
		case !ok, filepath.Ext(path) != noteSuffix:
		case time.Since(a.RunEnded) > crashMemory, isDeleted(a.RunFile):
			_ = atomicfile.Remove(path) // the next reader tries again
		default:
			all = append(all, a)
		}
	}
	return all, nil
}

// isDeleted reports whether a run file no longer exists. A single app and a file on standard input have no path.
func isDeleted(runFile string) bool {
	if !filepath.IsAbs(runFile) {
		return false
	}
	_, err := os.Stat(runFile)
	return errors.Is(err, fs.ErrNotExist)
}

// ForgetCrashes removes the notes of the crashed apps that match, and returns their IDs.
func ForgetCrashes(l layout.Layout, matches func(Inactive) bool) (ids []string, err error) {
	all, err := Crashed(l)
	for _, a := range all {
		if !matches(a) {
			continue
		}
		if err := atomicfile.Remove(a.path + noteSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return ids, fmt.Errorf("forget the crash of %s: %w", a.ID, err)
		}
		ids = append(ids, a.ID)
	}
	return ids, err
}

// AllInactive returns the apps of ListInactive and of Crashed.
func AllInactive(l layout.Layout) ([]Inactive, error) {
	announced, listErr := ListInactive(l.Instances())
	crashed, err := Crashed(l)
	return append(announced, crashed...), errors.Join(listErr, err)
}
