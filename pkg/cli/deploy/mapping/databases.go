package mapping

import (
	"cmp"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// maxDatabaseName is the length at which PostgreSQL cuts a name. Only Compose accepts app IDs that exceed it.
const maxDatabaseName = 63

// addDatabases lists the databases of the apps in the values.
func (p *Project) addDatabases() {
	var all []projectchart.Database
	for _, app := range p.apps {
		database := projectchart.Database(app.Database)
		if database == "" || slices.Contains(all, database) {
			continue
		}
		isTaken := slices.ContainsFunc(all, func(other projectchart.Database) bool { return other.Name() == database.Name() })
		if isTaken || len(database.Name()) > maxDatabaseName {
			p.refuse("the database of %s would be called %s, which is taken or has more than %d characters: give the app another ID", database, database.Name(), maxDatabaseName)
		}
		all = append(all, database)
	}
	slices.Sort(all)
	p.Values.Postgres.Databases = all
}

// hideLogins keeps an app from reading the logins to other databases through its sidecar, whose service account may be
// allowed to read Secrets.
func (p *Project) hideLogins(secrets *resource.Secrets) {
	if len(p.Values.Postgres.Databases) > 0 {
		deny(secrets, kubernetesSecrets, cmp.Or(p.options.Given.Postgres.Own(), projectchart.PasswordsSecret(p.Name)))
	}
}
