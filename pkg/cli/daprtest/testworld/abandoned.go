package testworld

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// An environment is abandoned if its run was killed together with the watchdog, or had no watchdog, as on Windows. A later
// run finds it by these files in its directory.
const (
	// lockFile is locked while the environment lasts, and removed at its end.
	lockFile = "run.lock"
	// recordFile has a dirRecord. It is written after the lock is taken.
	recordFile = "run.json"
)

// recordVersion is the version of a dirRecord and of an addressRecord.
const recordVersion = 1

// dirRecord has what a later run needs to clean up after an environment.
type dirRecord struct {
	Version int `json:"version"`
	// Run is in the marker of all processes of the environment.
	Run  uuid.UUID `json:"run"`
	Keep bool      `json:"keep"`
}

// lockDir marks the directory as that of a running environment, until unlockDir is called.
func (e *environment) lockDir() (err error) {
	e.unlockDir, err = filelock.Acquire(filepath.Join(e.directory, lockFile))
	if err != nil {
		return err
	}
	record := dirRecord{Version: recordVersion, Run: uuid.MustParse(e.footprint.Run), Keep: e.opts.Keep}
	return writeJSONFile(filepath.Join(e.directory, recordFile), record)
}

// environmentDirs lists the directories of the user's environments in the system's temporary directory.
func environmentDirs(temporary string) []string {
	entries, _ := os.ReadDir(temporary) // Some systems let nobody list it.
	var dirs []string
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), testclock.RunPrefix) && entry.IsDir() && belongsToUser(entry) {
			dirs = append(dirs, filepath.Join(temporary, entry.Name()))
		}
	}
	return dirs
}

// removeAbandoned cleans up after all abandoned environments of the user.
func (e *environment) removeAbandoned() {
	for _, directory := range environmentDirs(filepath.Dir(e.directory)) {
		if directory == e.directory {
			continue
		}
		if err := e.removeIfAbandoned(directory); err != nil {
			e.opts.Warn("A killed test run has left %s: %v", directory, err)
		}
	}
}

// removeIfAbandoned kills the processes of an abandoned environment, and removes its directory unless that is kept.
func (e *environment) removeIfAbandoned(directory string) error {
	record, ok := readDirRecord(directory)
	if !ok {
		return nil
	}
	unlock, abandoned := filelock.TryAcquire(filepath.Join(directory, lockFile))
	if !abandoned {
		return nil
	}
	killErr := e.killAbandoned(record.Run)
	unlockErr := unlock()
	var removeErr error
	if !record.Keep {
		removeErr = os.RemoveAll(directory)
	}
	return errors.Join(killErr, unlockErr, removeErr)
}

// readDirRecord returns false if a directory has no valid record of this version.
func readDirRecord(directory string) (record dirRecord, ok bool) {
	if err := readJSONFile(filepath.Join(directory, recordFile), &record); err != nil {
		return record, false
	}
	return record, record.Version == recordVersion && record.Run != uuid.Nil
}

// killAbandoned kills the processes that have the marker of another environment.
func (e *environment) killAbandoned(marker uuid.UUID) error {
	footprint := e.newFootprint()
	footprint.Run = marker.String()
	supervisor, err := process.NewSupervisor(footprint, e.run.session)
	if err != nil {
		return err
	}
	return killProcesses(context.Background(), supervisor)
}
