package testworld

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/cli/internal/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// An environment is abandoned if its run was killed together with the watchdog, or had no watchdog, as on Windows. A later
// run finds it by these files in its folder.
const (
	// lockFile is locked while the environment lasts, and removed at its end.
	lockFile = "run.lock"
	// recordFile has a folderRecord. It is written after the lock is taken.
	recordFile = "run.json"
)

// recordVersion is the version of a folderRecord and of an addressRecord.
const recordVersion = 1

// folderRecord has what a later run needs to clean up after an environment.
type folderRecord struct {
	Version int `json:"version"`
	// Run is in the marker of all processes of the environment.
	Run  uuid.UUID `json:"run"`
	Keep bool      `json:"keep"`
}

// lockFolder marks the folder as that of a running environment, until unlockFolder is called.
func (e *environment) lockFolder() (err error) {
	e.unlockFolder, err = filelock.Acquire(filepath.Join(e.folder, lockFile))
	if err != nil {
		return err
	}
	record := folderRecord{Version: recordVersion, Run: uuid.MustParse(e.footprint.Run), Keep: e.opts.Keep}
	return writeJSONFile(filepath.Join(e.folder, recordFile), record)
}

// environmentFolders lists the folders of the user's environments in the system's temporary folder.
func environmentFolders(temporary string) []string {
	entries, _ := os.ReadDir(temporary) // Some systems let nobody list it.
	var folders []string
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), testclock.RunPrefix) && entry.IsDir() && belongsToUser(entry) {
			folders = append(folders, filepath.Join(temporary, entry.Name()))
		}
	}
	return folders
}

// removeAbandoned cleans up after all abandoned environments of the user.
func (e *environment) removeAbandoned() {
	for _, folder := range environmentFolders(filepath.Dir(e.folder)) {
		if folder == e.folder {
			continue
		}
		if err := e.removeIfAbandoned(folder); err != nil {
			e.opts.Warn("A killed test run has left %s: %v", folder, err)
		}
	}
}

// removeIfAbandoned kills the processes of an abandoned environment, and removes its folder unless that is kept.
func (e *environment) removeIfAbandoned(folder string) error {
	record, ok := readFolderRecord(folder)
	if !ok {
		return nil
	}
	unlock, abandoned := filelock.TryAcquire(filepath.Join(folder, lockFile))
	if !abandoned {
		return nil
	}
	killErr := e.killAbandoned(record.Run)
	unlockErr := unlock()
	var removeErr error
	if !record.Keep {
		removeErr = os.RemoveAll(folder)
	}
	return errors.Join(killErr, unlockErr, removeErr)
}

// readFolderRecord returns false if a folder has no valid record of this version.
func readFolderRecord(folder string) (record folderRecord, ok bool) {
	if err := readJSONFile(filepath.Join(folder, recordFile), &record); err != nil {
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
