package runfile

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// DataDir returns the directory for the stores and the databases of the project in dir. It is not .dapr/data, which has the data of all
// other apps if the project is the home directory.
func DataDir(dir string) string { return filepath.Join(dir, layout.FolderName, "project") }

// database is the field that gives an app a database. It is written as true, or as the ID of an app that has true.
type database struct {
	isOwn bool
	of    string
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (d *database) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind != yaml.ScalarNode {
		return errors.New(`must be true, or the ID of an app that has "database: true"`)
	}
	if n.Decode(&d.isOwn) != nil {
		d.of = n.Value
	}
	return nil
}

// ownerFor returns the ID of the app that owns the database of an app with this field, or "".
func (d database) ownerFor(appID string) string {
	if d.isOwn {
		return appID
	}
	return d.of
}

// checkDatabases reports the apps that ask for a database which no app owns, and replicas that differ in theirs.
func (r *reader) checkDatabases(apps []App) {
	for i, app := range apps {
		field := fmt.Sprintf("apps[%d].database", i)
		first := slices.IndexFunc(apps, func(other App) bool { return other.AppID == app.AppID })
		owner := slices.IndexFunc(apps, func(other App) bool { return other.AppID == app.Database })
		switch {
		case app.Database != apps[first].Database:
			r.Problem(field, "the replicas of %s share their data: write the same as in apps[%d]", app.AppID, first)
		case app.Database == "":
		case owner < 0:
			r.Problem(field, `there is no app %s in this file: write true, or the ID of an app that has "database: true"`, app.Database)
		case apps[owner].Database != app.Database:
			r.Problem(field, `the app %s has no database of its own: give it "database: true"`, app.Database)
		}
	}
}

// shareDatabaseURLs gives an app the URL that the file has for the owner of its database, unless it has one itself.
func shareDatabaseURLs(apps []App) {
	urls := make(map[string]string)
	for _, app := range apps {
		urls[app.AppID] = environ.Get(app.Env, runner.DatabaseVariable)
	}
	for i, app := range apps {
		if url := urls[app.Database]; url != "" && app.Database != "" && urls[app.AppID] == "" {
			apps[i].Env = append(apps[i].Env, runner.DatabaseVariable+"="+url)
		}
	}
}
