package project

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Enclosing opens the project whose run file is the nearest one in a directory or above it. found is false if there is
// no run file, or if it is not isolated. The apps in the file may have mistakes.
func Enclosing(l layout.Layout, dir string) (p Project, found bool, err error) {
	path := runfile.Nearest(dir)
	if path == "" {
		return p, false, nil
	}
	var top struct {
		Version  int    `json:"version"`
		Name     string `json:"name"`
		Isolated bool   `json:"isolated"`
	}
	if text, err := textfile.Read(path); err == nil {
		resource.ReadDocument(path, text, &top)
	}
	dir = filepath.Dir(path)
	// A syntax error in a project's file must not send commands to the data of other apps.
	isBrokenProject := top.Version == 0 && layout.Exists(recordPath(dir))
	if !top.Isolated && !isBrokenProject {
		return p, false, nil
	}
	p, err = Open(l, dir, top.Name)
	return p, true, err
}

// App is an app that runs, or that a running "dapr run" may start.
type App struct {
	ID, Namespace string
	// InProject reports whether a project's run file has started the app.
	InProject bool
}

// ActiveApps returns the apps of this machine. It leaves the registry as it is.
func ActiveApps(l layout.Layout) ([]App, error) {
	entries, err := instances.Inspect(l.Instances())
	if err != nil {
		return nil, err
	}
	inactive, err := apps.ListInactive(l.Instances())
	if err != nil {
		return nil, err
	}
	var all []App
	for _, e := range entries {
		if e.Alive && e.Err == nil {
			all = append(all, newApp(e.Instance.AppID, e.Instance.Namespace, e.Instance.Extended[instances.KeyRunFile]))
		}
	}
	for _, a := range inactive {
		all = append(all, newApp(a.ID, a.Namespace, a.RunFile))
	}
	return all, nil
}

func newApp(id, namespace, runFile string) App {
	app := App{ID: id, Namespace: cmp.Or(namespace, "default")}
	if filepath.IsAbs(runFile) {
		p, err := read(filepath.Dir(runFile))
		app.InProject = err == nil && p.Namespace == namespace
	}
	return app
}

// Meant returns the namespace that a command outside of any project means. That is usual, unless the app does not run
// there but in exactly one project. An empty appID stands for any app.
func Meant(active []App, usual, appID string) string {
	meant := usual
	for _, app := range active {
		switch {
		case appID != "" && app.ID != appID:
		case app.Namespace == usual, !app.InProject:
			return usual
		case meant != usual && meant != app.Namespace:
			return usual
		default:
			meant = app.Namespace
		}
	}
	return meant
}

// Shadowed returns the namespaces of the projects in which an app runs, if it also runs in the chosen one. They are sorted.
func Shadowed(active []App, chosen, appID string) (namespaces []string) {
	if !slices.ContainsFunc(active, func(app App) bool { return app.ID == appID && app.Namespace == chosen }) {
		return nil
	}
	for _, app := range active {
		if app.ID == appID && app.InProject && app.Namespace != chosen {
			namespaces = append(namespaces, app.Namespace)
		}
	}
	slices.Sort(namespaces)
	return slices.Compact(namespaces)
}
