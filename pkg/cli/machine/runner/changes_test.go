//go:build !windows

package runner

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/stretchr/testify/require"
)

// Only Windows sends this event.
func TestAWriteToADirectoryIsNoChange(t *testing.T) {
	dir := t.TempDir()
	ignore, err := newIgnoreRules(dir, nil)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		w := &fsnotify.Watcher{Events: make(chan fsnotify.Event)}
		changes := make(chan string, 1)
		go func() { _ = followChanges(t.Context(), w, []string{dir}, ignore, changes) }()
		w.Events <- fsnotify.Event{Name: dir, Op: fsnotify.Write}
		time.Sleep(2 * quietPeriod)
		require.Empty(t, changes)
		w.Events <- fsnotify.Event{Name: filepath.Join(dir, "app.js"), Op: fsnotify.Write}
		require.Equal(t, filepath.Join(dir, "app.js"), <-changes)
	})
}

// Builds delete their output directory and make it again.
func TestADirectoryThatIsMadeAgainIsStillWatched(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), ".build") // a hidden directory counts if the user names it
	file := filepath.Join(dir, "app.js")
	require.NoError(t, os.Mkdir(dir, 0o700))
	changes := make(chan string)
	ignore, err := newIgnoreRules(filepath.Dir(dir), nil)
	require.NoError(t, err)
	stop := watchChanges(t.Context(), []string{dir}, ignore, changes, func(err error) { t.Error(err) })
	defer stop()
	next := func() string {
		select {
		case name := <-changes:
			return name
		case <-time.After(patience):
			require.FailNow(t, "no change")
			return ""
		}
	}
	require.NoError(t, os.WriteFile(file, nil, 0o600)) // the very first change counts
	require.Equal(t, file, next())
	require.NoError(t, os.RemoveAll(dir))
	// A stall splits the events of one step into several changes.
	for name := ""; name != dir; {
		name = next()
	}
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.Equal(t, dir, next())
	for name := ""; name != file; name = next() {
		require.NoError(t, os.WriteFile(file, nil, 0o600))
	}
}

func TestSavingTheRunFileRestartsNoApp(t *testing.T) {
	dir := t.TempDir()
	ignore, err := newIgnoreRules(dir, nil)
	require.NoError(t, err)
	ignore.runFile = filepath.Join(dir, "dapr.yaml")
	synctest.Test(t, func(t *testing.T) {
		w := &fsnotify.Watcher{Events: make(chan fsnotify.Event)}
		changes := make(chan string, 1)
		go func() { _ = followChanges(t.Context(), w, []string{dir}, ignore, changes) }()
		w.Events <- fsnotify.Event{Name: filepath.Join(dir, "sedX1"), Op: fsnotify.Create}
		w.Events <- fsnotify.Event{Name: filepath.Join(dir, "sedX1"), Op: fsnotify.Rename}
		w.Events <- fsnotify.Event{Name: ignore.runFile, Op: fsnotify.Write}
		time.Sleep(2 * quietPeriod)
		require.Empty(t, changes)
		w.Events <- fsnotify.Event{Name: filepath.Join(dir, "app.js"), Op: fsnotify.Remove}
		require.Equal(t, filepath.Join(dir, "app.js"), <-changes)
	})
}

// Emacs keeps such a link beside each unsaved file. On macOS, the watcher opens each entry of a directory.
func TestADanglingLinkDoesNotStopTheWatch(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "app.js")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, os.Symlink("user@host.1", filepath.Join(dir, ".#app.js")))
	ignore, err := newIgnoreRules(dir, nil)
	require.NoError(t, err)
	changes := make(chan string)
	stop := watchChanges(t.Context(), []string{dir}, ignore, changes, func(err error) { t.Error(err) })
	defer stop()
	require.NoError(t, os.WriteFile(file, []byte("changed"), 0o600))
	select {
	case name := <-changes:
		require.Equal(t, file, name)
	case <-time.After(patience):
		require.FailNow(t, "no change")
	}
}
