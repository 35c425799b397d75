package appstate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
)

// This file recognizes an export of the wrong database. Force does not override the checks of an export without --live,
// because scripts pass that flag to export a running app.

// CheckRunning returns an error if the running app has one of the stores from another file than the export has. stores
// is empty for all.
func (m *Machine) CheckRunning(ctx context.Context, stores []string) error {
	running, err := instances.List(m.run.Layout.Instances())
	if err != nil {
		return err
	}
	for _, i := range running {
		if !m.isApp(i) {
			continue
		}
		for _, c := range stateStores(load(ctx, i.Settings.Folders, i.AppID, i.Namespace)) {
			selected := len(stores) == 0 || slices.Contains(stores, c.Name())
			if selected && !isSameFile(c.Source.File, m.ComponentFile(c.Name())) {
				return fmt.Errorf("the running app has its store %s from %s, which the export does not use: "+
					"give it the app's --resources-path or --run-file, or add --force if both lead to the same data", c.Name(), c.Source.File)
			}
		}
	}
	return nil
}

func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// CheckSource returns an error if the relative path of a SQLite store names no file. The sidecar would create an empty
// database there, and export that. stores has the names of the stores to export, and is empty for all.
func (m *Machine) CheckSource(stores []string) error {
	for _, c := range m.stores {
		selected := len(stores) == 0 || slices.Contains(stores, c.Name())
		if !selected || c.Spec.Type != "state.sqlite" {
			continue
		}
		for _, relative := range m.relativePaths(c) {
			path, err := filepath.Abs(filepath.Join(m.run.ComponentDir(), relative))
			if err != nil {
				return err
			}
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("the store %s has a relative path, and %s does not exist: export from the directory in which the app runs, or add --run-file", c.Name(), path)
			}
		}
	}
	return nil
}

// relativePaths leaves out the paths that only the sidecar can resolve: those in secrets, or with other placeholders.
func (m *Machine) relativePaths(c *resource.Component) (paths []string) {
	for _, setting := range c.Spec.Metadata {
		if setting.Value == nil {
			continue
		}
		value := strings.ReplaceAll(string(*setting.Value), "{appID}", m.run.AppID)
		for _, path := range pathsetting.In(c.Spec.Type, setting.Name, value) {
			if !filepath.IsAbs(path.Name) && !strings.ContainsAny(path.Name, "~{:") {
				paths = append(paths, path.Name)
			}
		}
	}
	return paths
}
