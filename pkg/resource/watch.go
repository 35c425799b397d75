package resource

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fsnotify/fsnotify"
)

// Disk reads the resources of a sidecar from files.
type Disk struct {
	// Configurations are files. Later files override earlier ones.
	Configurations []string
	// LookupEnv, if set, has the values of ${NAME} and $NAME in these files.
	LookupEnv func(name string) (string, bool)
	// Folders contain resource files.
	Folders []string
	Filter  Filter
}

// Load reads all files. It returns an error if the Configuration has a mistake or a
// directory is missing.
func (d Disk) Load(context.Context) (Loaded, error) {
	config, configErr := LoadConfiguration(d.LookupEnv, d.Configurations...)
	loaded, err := readDirs(d.Folders, d.Filter)
	loaded.Configuration = config
	loaded.Warnings = append(loaded.Warnings, CheckSubfolders(d.Folders, d.Filter.accepts)...)
	return loaded, errors.Join(configErr, err)
}

// linkedDirs returns the directories of the files that links among the files lead to. A change of such
// a file causes no event in the directory of the link.
func (d Disk) linkedDirs() []string {
	files, _ := yamlFiles(d.Folders) // Load reports the error
	var dirs []string
	for _, file := range slices.Concat(files, d.Configurations) {
		if _, err := os.Readlink(file); err != nil {
			continue
		}
		if target, err := filepath.EvalSymlinks(file); err == nil {
			dirs = append(dirs, filepath.Dir(target))
		}
	}
	return dirs
}

// quietPeriod is the time without changes after which files are read again.
// Editors write a file in several steps.
const quietPeriod = 100 * time.Millisecond

// retryPeriod is the time between two searches for a directory that is missing.
const retryPeriod = 500 * time.Millisecond

// Watch calls changed after a file may have changed, and once at the start, because a file
// may have changed since Load. It returns when ctx ends.
func (d Disk) Watch(ctx context.Context, changed func()) error {
	w, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("watch resources: %w", err)
	}
	defer w.Close()
	// Watch the directories of the files, because editors and mounted ConfigMaps replace
	// files instead of writing to them.
	paths := append([]string(nil), d.Folders...)
	for _, file := range d.Configurations {
		paths = append(paths, filepath.Dir(file))
	}
	add := func() error {
		for _, path := range paths {
			if err := w.Add(path); err != nil {
				return fmt.Errorf("watch resources: %s: %w", path, err)
			}
		}
		for _, path := range d.linkedDirs() {
			_ = w.Add(path) // the next event tries again
		}
		return nil
	}
	if err := add(); err != nil {
		return err
	}
	quiet, missing := time.NewTimer(quietPeriod), false
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-w.Errors:
			return fmt.Errorf("watch resources: %w", err)
		case event := <-w.Events:
			if !event.Has(fsnotify.Chmod) {
				quiet.Reset(quietPeriod)
			}
		case <-quiet.C:
			// A directory that was deleted and created again, for example by git, is a new one.
			wasMissing := missing
			if missing = add() != nil; missing {
				quiet.Reset(retryPeriod)
			}
			if !missing || !wasMissing {
				changed()
			}
		}
	}
}
