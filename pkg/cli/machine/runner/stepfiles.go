package runner

import (
	"crypto/sha256"
	"io"
	"maps"
	"os"
	"time"
)

// stepFiles decides whether a change of its watched files makes a step run again.
//
// A change during a run may be the user's, whom the step must not miss, or the step's own: "npm install" writes
// package-lock.json each time. So each file that changes during a run causes one more run, but no second one.
type stepFiles struct {
	paths []string
	// last has the files after the last run, and hasFailed says whether that has failed.
	last      map[string]fileState
	hasFailed bool
	// rewritten has the files that have changed during the runs in a row. isDue says that the last run has added one.
	rewritten map[string]bool
	isDue     bool
}

// fileState is zero for a file that cannot be read.
type fileState struct {
	digest   string
	modified time.Time
}

// during calls run, and notes what happens to the files in that time.
func (f *stepFiles) during(run func() error) error {
	if !f.isDue {
		f.rewritten = make(map[string]bool)
	}
	before := f.read()
	err := run()
	f.last = f.read()
	f.hasFailed = err != nil
	f.isDue = false
	for path, state := range f.last {
		if state.digest != before[path].digest && !f.rewritten[path] {
			f.rewritten[path] = true
			f.isDue = true
		}
	}
	return err
}

// needRun reports whether the files differ from those that the last run has handled. After a failure, it is enough to save
// one again.
func (f *stepFiles) needRun() bool {
	return f.isDue || !maps.EqualFunc(f.read(), f.last, func(now, last fileState) bool {
		isRetry := f.hasFailed && !now.modified.Equal(last.modified)
		return now.digest == last.digest && !isRetry
	})
}

func (f *stepFiles) read() map[string]fileState {
	states := make(map[string]fileState)
	for _, path := range f.paths {
		states[path] = readFileState(path)
	}
	return states
}

func readFileState(path string) fileState {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return fileState{}
	}
	file, err := os.Open(path)
	if err != nil {
		return fileState{}
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return fileState{}
	}
	return fileState{digest: string(hash.Sum(nil)), modified: info.ModTime()}
}
