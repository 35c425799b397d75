package plan

import (
	"cmp"
	"fmt"
	"slices"
)

// checkDatabases refuses a revision that would not reach an app's database of the last one, or that lacks a login.
func (p *planner) checkDatabases() {
	for _, old := range p.Last.Databases {
		switch {
		case !slices.Contains(p.Data.Databases, old):
			p.leave(fmt.Sprintf("the database of %s would be left behind, because that app is renamed or removed, or no longer has one of its own", old),
				fmt.Sprintf(`It belongs to the app's ID, so keep "database: true" on the app %s`, old))
		case p.Last.OwnPostgres != p.Data.OwnPostgres:
			p.leave(fmt.Sprintf("the database of %s would be left behind, because postgres.connectionSecret changes from %s to %s",
				old, cmp.Or(p.Last.OwnPostgres, "none"), cmp.Or(p.Data.OwnPostgres, "none")),
				`To move it, run "dapr backup -o FILE", and then "dapr restore -f FILE" with the new values`)
		}
	}
	p.checkDatabaseURLs()
}

// checkDatabaseURLs asks for the URL of each database on the user's own server. The command creates none there, because
// that needs rights which the sidecars' user must not have.
func (p *planner) checkDatabaseURLs() {
	secret := p.Values.Postgres.Own()
	if secret == "" {
		return
	}
	for _, database := range p.Values.Postgres.Databases {
		fix := fmt.Sprintf("create a database and a user for it, and put their URL, such as postgresql://USER:PASSWORD@HOST/DATABASE, into the Secret %s as the key %s",
			secret, database.Key())
		switch {
		case p.Cluster == nil && !p.isDraft:
			p.warn("The app %s needs a database on your own server: %s", database, fix)
		case p.Cluster != nil && len(p.Cluster.Secrets[secret].Data[database.Key()]) == 0:
			p.refuse("the app %s needs a database on your own server: %s", database, fix)
		}
	}
}
