package testworld

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/cli/internal/testtime"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// The files by which a later run finds a world that was killed with its watchdog, or that had none, as on Windows.
const (
	// lockFile is locked while the run lasts, and removed at its end.
	lockFile = "run.lock"
	// recordFile has a record. It is written after the lock is taken.
	recordFile = "run.json"

	recordVersion = 1
)

type record struct {
	Version int `json:"version"`
	// Run is in the marker of all processes of the world.
	Run  uuid.UUID `json:"run"`
	Keep bool      `json:"keep"`
}

// claim marks the folder as that of a running world, until unlock is called.
func (w *world) claim() (err error) {
	if w.unlock, err = filelock.Acquire(filepath.Join(w.folder, lockFile)); err != nil {
		return err
	}
	text, err := json.Marshal(record{Version: recordVersion, Run: uuid.MustParse(w.footprint.Run), Keep: w.keep})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(w.folder, recordFile), text, 0o600)
}

// ownFolders lists the user's worlds in the temporary folder.
func ownFolders(temporary string) (all []string) {
	entries, _ := os.ReadDir(temporary) // some systems let nobody list it
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), testtime.Prefix) && e.IsDir() && isOwn(e) {
			all = append(all, filepath.Join(temporary, e.Name()))
		}
	}
	return all
}

// sweep ends and removes the user's abandoned worlds.
func (w *world) sweep(warn func(format string, args ...any)) {
	for _, folder := range ownFolders(filepath.Dir(w.folder)) {
		if folder == w.folder {
			continue
		}
		var r record
		if text, err := os.ReadFile(filepath.Join(folder, recordFile)); err != nil || json.Unmarshal(text, &r) != nil || r.Version != recordVersion || r.Run == uuid.Nil {
			continue
		}
		unlock, abandoned := filelock.TryAcquire(filepath.Join(folder, lockFile))
		if !abandoned {
			continue
		}
		err := errors.Join(w.kill(r.Run), unlock())
		if !r.Keep {
			err = errors.Join(err, os.RemoveAll(folder))
		}
		if err != nil {
			warn("A killed test run has left %s: %v", folder, err)
		}
	}
}

// kill ends the processes of another world without grace.
func (w *world) kill(run uuid.UUID) error {
	footprint := process.NewFootprint(w.layout.Instances(), 0, nil)
	footprint.Run = run.String()
	supervisor, err := process.NewSupervisor(footprint, w.session)
	if err != nil {
		return err
	}
	ended, end := context.WithCancel(context.Background())
	end()
	return errors.Join(supervisor.End(ended), supervisor.Close())
}
