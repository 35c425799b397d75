// Package inactiveapps lets "dapr run -f" announce those of its apps that have no sidecar, because they wait for others or
// have ended, and lets other commands ask it to start one again.
//
// A request carries no data, and the files have no command line and no environment. So whoever may write to the
// registry's directory, which is only its owner, can repeat what that run has started before, and nothing else.
package inactiveapps

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

const (
	version = 1
	// The run holds the lock as long as the note is true.
	noteSuffix, lockSuffix, requestSuffix = ".absent", ".held", ".start"
)

// App is an app of a run that goes on without it.
type App struct {
	ID        string `json:"appId"`
	Namespace string `json:"namespace"`
	RunFile   string `json:"runFile"`
	// CLIPID is the process of the run. The runs of older releases do not set it.
	CLIPID int `json:"cliPid,omitempty"`
	// Replica counts from 1 if the run file lists the app several times, and is otherwise 0.
	Replica int `json:"replica,omitempty"`
	// WaitsFor names the apps that it depends on, if it has not started yet. Otherwise, it has ended.
	WaitsFor []string `json:"waitsFor,omitempty"`
	// WaitsSince is when that wait began. The runs of older releases do not set it.
	WaitsSince time.Time `json:"waitsSince,omitzero"`
	// Stopped means that it was asked to end.
	Stopped  bool `json:"stopped,omitempty"`
	ExitCode int  `json:"exitCode,omitempty"`
	// Broken means that it could not start, or that its sidecar has failed. Its log has the cause.
	Broken bool `json:"broken,omitempty"`

	path string
}

type note struct {
	Version int `json:"version"`
	App
}

// Announce lists an app until withdraw is called. asked ends with ctx, or after AskToStart.
func Announce(ctx context.Context, dir string, a App) (asked context.Context, withdraw func(), err error) {
	data, err := json.Marshal(note{version, a})
	if err != nil {
		return nil, nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, err
	}
	path := filepath.Join(dir, rand.Text())
	release, err := filelock.Acquire(path + lockSuffix)
	if err != nil {
		return nil, nil, err
	}
	asked, done := process.WatchStopFile(ctx, path+requestSuffix)
	withdraw = func() {
		done()
		remove(path, release)
	}
	if err := atomicfile.WriteTemporary(path+noteSuffix, data, 0o600); err != nil {
		withdraw()
		return nil, nil, err
	}
	return asked, withdraw, nil
}

// remove may fail: without its lock, a note does not count.
func remove(path string, release func() error) {
	_ = atomicfile.Remove(path + noteSuffix)
	_ = os.Remove(path + requestSuffix)
	_ = release()
}

// List returns the announced apps. It removes the notes of runs that were killed, and skips those of other versions.
func List(dir string) ([]App, error) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the stopped apps: %w", err)
	}
	var all []App
	for _, f := range files {
		path, isNote := strings.CutSuffix(filepath.Join(dir, f.Name()), noteSuffix)
		if !isNote {
			continue
		}
		if held, err := filelock.Held(path + lockSuffix); !held || err != nil {
			if release, ok := filelock.TryAcquire(path + lockSuffix); ok {
				remove(path, release)
			}
			continue
		}
		var n note
		if data, err := atomicfile.ReadFile(path + noteSuffix); err == nil && json.Unmarshal(data, &n) == nil && n.Version == version {
			n.path = path
			all = append(all, n.App)
		}
	}
	return all, nil
}

// AskToStart asks the run to start an app from List that has ended, and returns at once. The run withdraws the note
// when it has seen the request.
func (a App) AskToStart() error {
	if err := process.AskByFile(a.path + requestSuffix); err != nil {
		return fmt.Errorf(`ask "dapr run" to start %s: %w`, a.ID, err)
	}
	return nil
}

// Same reports whether two results of List are the same announcement.
func (a App) Same(other App) bool { return a.path == other.path }

// EndedReplicas returns the replicas of an app that have ended while their runs go on.
func EndedReplicas(dir, id, namespace string) ([]App, error) {
	all, err := List(dir)
	return slices.DeleteFunc(all, func(a App) bool {
		sameApp := a.ID == id && cmp.Or(a.Namespace, "default") == cmp.Or(namespace, "default")
		return !sameApp || a.Replica == 0 || len(a.WaitsFor) > 0
	}), err
}
