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

// After quickChanges restarts in a row, each within quickChangeTime after the app was up, the app probably writes the files itself.
const (
	quickChanges    = 5
	quickChangeTime = 5 * time.Second
)

// causeOfChange returns the cause of a restart for a changed file. It suggests to ignore the file if the app seems to
// restart itself, and repeats that, because the restarts scroll it off the screen.
func (r *run) causeOfChange(file string) string {
	r.quickChanges++
	if r.history.Up && time.Since(r.upSince) > quickChangeTime {
		r.quickChanges = 0
	}
	if r.quickChanges%(2*quickChanges) == quickChanges {
		r.say(r.Report.Info, "%sThe app has restarted %d times in a row, right after its start. If it writes %s itself, add %q to %s",
			r.label, r.quickChanges, file, filepath.Base(file), r.option("watch-ignore"))
	}
	return file + " has changed"
}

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
	var changes pendingChanges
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
			changes.add(event)
			quiet.Reset(quietPeriod)
		case <-quiet.C:
			last := changes.take()
			if last == "" {
				continue
			}
			select {
			case changed <- last:
			case <-ctx.Done():
			}
		}
	}
}

// pendingChanges has the changes of one quiet period.
type pendingChanges struct {
	// created has the paths whose first event was their creation, at most maxCreated.
	created []string
	// last is the last of the other paths, or "".
	last string
}

const maxCreated = 100

func (p *pendingChanges) add(event fsnotify.Event) {
	switch {
	case slices.Contains(p.created, event.Name):
	case event.Has(fsnotify.Create) && len(p.created) < maxCreated:
		p.created = append(p.created, event.Name)
	default:
		p.last = event.Name
	}
}

// take returns a path that has changed, or "", and begins the next period. A file that came and went is no change: an
// editor that saves an ignored file writes such a temporary one beside it.
func (p *pendingChanges) take() (path string) {
	path = p.last
	for _, created := range p.created {
		if _, err := os.Lstat(created); err == nil && path == "" {
			path = created
		}
	}
	*p = pendingChanges{}
	return path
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
