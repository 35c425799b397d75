package runner

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/machine/localdb"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// DatabaseVariable gives an app the URL of its database.
const DatabaseVariable = "DATABASE_URL"

// openDatabases returns a copy of the apps in which each has the URL of its database, unless the user has given it one.
// Call closeAll after the apps have ended, also after an error.
func (t *together) openDatabases(apps []RunOptions) (_ []RunOptions, closeAll func(), err error) {
	apps = slices.Clone(apps)
	opened := make(map[string]*localdb.Database)
	watched, stopWatching := context.WithCancel(t.stopCtx)
	var watching sync.WaitGroup
	closeAll = func() {
		stopWatching()
		watching.Wait()
		for owner, database := range opened {
			if err := database.Close(t.forced); err != nil {
				t.console.Say(t.Report.Warning, "The database of %s has not stopped: %v", owner, err)
			}
		}
	}
	for i := range apps {
		o := &apps[i]
		owner := o.Database
		if owner == "" || environ.Get(o.Env, DatabaseVariable) != "" {
			continue
		}
		if opened[owner] == nil {
			database, err := t.openDatabase(o)
			if err != nil {
				return apps, closeAll, err
			}
			opened[owner] = database
			watching.Go(func() {
				if err := database.Wait(watched); err != nil {
					t.console.Say(t.Report.Failure, "The database of %s has ended, and starts again with the next run: %v", owner, err)
				}
			})
		}
		o.databaseURL = opened[owner].URL
	}
	return apps, closeAll, nil
}

func (t *together) openDatabase(o *RunOptions) (*localdb.Database, error) {
	dir := filepath.Join(o.DatabaseDir, url.QueryEscape(o.Database))
	t.console.Say(t.Report.Info, "Starting the database of %s. Its URL is in %s", o.Database, filepath.Join(dir, localdb.URLFile))
	database, err := localdb.Open(t.stopCtx, localdb.Options{
		Dir: dir, Env: o.Env, Session: t.session, Footprint: process.NewFootprint(o.Layout.Instances(), o.Grace, nil), Temporary: o.Isolation.Session != nil,
	})
	const lacksURL = "the app %s needs a database, but %s is not set, and %w. Set that variable to the URL of a PostgreSQL database, or %s"
	switch {
	case errors.Is(err, localdb.ErrNotInstalled):
		return nil, fmt.Errorf(lacksURL, o.AppID, DatabaseVariable, err, `install PostgreSQL, as with "apt install postgresql" or "brew install postgresql"`)
	case errors.Is(err, localdb.ErrRoot):
		return nil, fmt.Errorf(lacksURL, o.AppID, DatabaseVariable, err, "run the command as another user")
	case err != nil:
		return nil, fmt.Errorf("start the database of %s in %s: %w", o.Database, dir, err)
	}
	return database, nil
}
