package apps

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

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// This file lets "dapr run -f" announce those of its apps that have no sidecar, because they wait for others or
// have ended, and lets other commands ask it to start one again. The notes of apps that have crashed outlive their run.
//
// A request carries no data, and the files have no command line and no environment. So whoever may write to the
// registry's directory, which is only its owner, can repeat what that run has started before, and nothing else.

const (
	version = 1
	// The run holds the lock as long as the note is true.
	noteSuffix, lockSuffix, requestSuffix = ".absent", ".held", ".start"
	cancelSuffix                          = ".cancel"
)

// errStop is the cause of a context that AskToStop has canceled.
var errStop = errors.New("asked to stop")

// Inactive is an app of "dapr run" that has no sidecar.
type Inactive struct {
	ID        string `json:"appId"`
	Namespace string `json:"namespace"`
	RunFile   string `json:"runFile"`
	// CLIPID is the process of the run. The runs of older releases do not set it.
	CLIPID int `json:"cliPid,omitempty"`
	// Replica counts from 1 if the run file lists the app several times, and is otherwise 0.
	Replica int `json:"replica,omitempty"`
	// WaitsFor names the apps that it depends on, if it has not started yet. Otherwise, it has ended.
	WaitsFor []string `json:"waitsFor,omitempty"`
	// Prepares means that WaitsFor names the steps of its run file instead.
	Prepares bool `json:"prepares,omitempty"`
	// WaitsSince is when that wait began. The runs of older releases do not set it.
	WaitsSince time.Time `json:"waitsSince,omitzero"`
	// Stopped means that it was asked to end.
	Stopped  bool `json:"stopped,omitempty"`
	ExitCode int  `json:"exitCode,omitempty"`
	// Broken means that it could not start, or that its sidecar has failed. Its log has the cause.
	Broken bool `json:"broken,omitempty"`
	// Restarts means that its restart policy starts it again after a delay.
	Restarts bool `json:"restarts,omitempty"`
	// History is zero for the runs of older releases.
	History History `json:"history,omitzero"`
	// RunEnded is zero while the run goes on.
	RunEnded time.Time `json:"runEnded,omitzero"`

	path string
}

// InNamespace returns the app's namespace, which is never "".
func (a Inactive) InNamespace() string { return cmp.Or(a.Namespace, "default") }

type note struct {
	Version int `json:"version"`
	Inactive
}

// AnnounceInactive lists an app until withdraw is called. asked ends with ctx, or after AskToStart or AskToStop.
func AnnounceInactive(ctx context.Context, dir string, a Inactive) (asked context.Context, withdraw func(), err error) {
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
	askedToStart, endStartWatch := process.WatchStopFile(ctx, path+requestSuffix)
	askedToStop, endStopWatch := process.WatchStopFile(context.WithoutCancel(ctx), path+cancelSuffix)
	asked, cancel := context.WithCancelCause(askedToStart)
	context.AfterFunc(askedToStop, func() { cancel(errStop) })
	withdraw = func() {
		cancel(nil)
		endStartWatch()
		endStopWatch()
		remove(path, release)
	}
	if err := atomicfile.WriteTemporary(path+noteSuffix, data, 0o600); err != nil {
		withdraw()
		return nil, nil, err
	}
	return asked, withdraw, nil
}

// AskedToStop reports whether AskToStop has ended a context from AnnounceInactive.
func AskedToStop(asked context.Context) bool { return errors.Is(context.Cause(asked), errStop) }

// remove may fail: without its lock, a note does not count.
func remove(path string, release func() error) {
	_ = atomicfile.Remove(path + noteSuffix)
	_ = os.Remove(path + requestSuffix)
	_ = os.Remove(path + cancelSuffix)
	_ = release()
}

// ListInactive returns the announced apps. It removes the notes of runs that were killed, and skips those of other versions.
func ListInactive(dir string) ([]Inactive, error) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the stopped apps: %w", err)
	}
	var all []Inactive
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
		if a, ok := read(path + noteSuffix); ok {
			all = append(all, a)
		}
	}
	return all, nil
}

func read(file string) (a Inactive, ok bool) {
	var n note
	data, err := atomicfile.ReadFile(file)
	if err != nil || json.Unmarshal(data, &n) != nil || n.Version != version {
		return a, false
	}
	n.path = strings.TrimSuffix(file, noteSuffix)
	return n.Inactive, true
}

// AskToStart asks the run to start an app from ListInactive that has ended, and returns at once. The run withdraws the note
// when it has seen the request.
func (a Inactive) AskToStart() error {
	if err := process.AskByFile(a.path + requestSuffix); err != nil {
		return fmt.Errorf(`ask "dapr run" to start %s: %w`, a.ID, err)
	}
	return nil
}

// AskToStop asks the run to cancel the restart of an app from ListInactive, and returns at once. The run replaces the note when
// it has seen the request.
func (a Inactive) AskToStop() error {
	if err := process.AskByFile(a.path + cancelSuffix); err != nil {
		return fmt.Errorf(`ask "dapr run" not to restart %s: %w`, a.ID, err)
	}
	return nil
}

// IsFollowedBy reports whether another result of ListInactive is a later announcement of the same replica.
func (a Inactive) IsFollowedBy(other Inactive) bool {
	return other.CLIPID == a.CLIPID && other.ID == a.ID && other.Replica == a.Replica && !a.Same(other)
}

// Same reports whether two results of ListInactive are the same announcement.
func (a Inactive) Same(other Inactive) bool { return a.path == other.path }

// EndedReplicas returns the replicas of an app that have ended while their runs go on.
func EndedReplicas(dir, id, namespace string) ([]Inactive, error) {
	all, err := ListInactive(dir)
	return slices.DeleteFunc(all, func(a Inactive) bool {
		sameApp := a.ID == id && a.InNamespace() == cmp.Or(namespace, "default")
		return !sameApp || a.Replica == 0 || len(a.WaitsFor) > 0
	}), err
}
