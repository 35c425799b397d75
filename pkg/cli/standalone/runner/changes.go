package runner

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"
)

// quietPeriod is the debounce interval: an app restarts only after this time without changes,
// because editors and tools write several files in a row.
const quietPeriod = 200 * time.Millisecond

// watchChanges sends the names of changed files to changed, from the time it returns until stop is
// called. The paths are files and directories. Directories are watched recursively, except for what
// ignore excludes. failed is called if watching cannot start or continue.
func watchChanges(ctx context.Context, paths []string, ignore ignoreRules, changed chan<- string, failed func(error)) (stop func()) {
	w, err := fsnotify.NewWatcher()
	if err != nil {
		failed(err)
		return func() {}
	}
	for _, path := range paths {
		if err := watchBelow(w, path, path, ignore); err != nil {
			failed(errors.Join(err, w.Close()))
			return func() {}
		}
		_ = w.Add(filepath.Dir(path)) // detects when a build deletes the directory and recreates it
	}
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() {
		defer w.Close()
		if err := followChanges(ctx, w, paths, ignore, changed); err != nil {
			failed(err)
		}
	})
	return func() {
		cancel()
		following.Wait()
	}
}

func followChanges(ctx context.Context, w *fsnotify.Watcher, paths []string, ignore ignoreRules, changed chan<- string) error {
	quiet := time.NewTimer(quietPeriod)
	quiet.Stop()
	last := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-w.Errors:
			return err
		case event := <-w.Events:
			info, err := os.Stat(event.Name)
			isDir, gone := err == nil && info.IsDir(), err != nil
			i := slices.IndexFunc(paths, func(path string) bool {
				if event.Name != path && !strings.HasPrefix(event.Name, path+string(filepath.Separator)) {
					return false
				}
				// A deleted path may have been a file or a directory.
				ignored := ignore.ignores(path, event.Name, isDir) || gone && ignore.ignores(path, event.Name, true)
				return !ignored
			})
			// Windows reports a write to a directory for each change in it, even for a change of an ignored
			// file.
			inside := isDir && event.Op == fsnotify.Write
			if event.Op == fsnotify.Chmod || inside || i < 0 {
				continue
			}
			if isDir {
				_ = watchBelow(w, paths[i], event.Name, ignore) // the directory may already have been deleted
			}
			last = event.Name
			quiet.Reset(quietPeriod)
		case <-quiet.C:
			select {
			case changed <- last:
			case <-ctx.Done():
			}
		}
	}
}

// watchBelow watches a directory recursively. For a file, it watches the parent directory, because
// editors replace files. root is the watched path that contains path.
func watchBelow(w *fsnotify.Watcher, root, path string, ignore ignoreRules) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return w.Add(filepath.Dir(path))
	}
	return filepath.WalkDir(path, func(below string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || !entry.IsDir():
			return err
		case ignore.ignores(root, below, true):
			return filepath.SkipDir
		}
		return w.Add(below)
	})
}
