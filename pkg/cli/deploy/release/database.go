package release

import (
	"cmp"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/podcheck"
)

// emptyDatabase describes the database of an app's check, or returns nil if the app has none. The code may be that of the
// last revision, to which a failed one returns. It then meets the tables of the new migrations, as it would in the cluster.
func (d *Deployment) emptyDatabase(appID string) *podcheck.Database {
	values := d.plan.Values
	database := cmp.Or(values.Apps[appID].Database, d.Facts.Cluster.LastValues.Apps[appID].Database)
	if database == "" {
		return nil
	}
	empty := &podcheck.Database{Name: database.Name(), Image: values.Postgres.Image}
	if !slices.Contains(d.Facts.Cluster.APIVersions, "security.openshift.io/v1") {
		empty.User = new(int64(*values.Postgres.User)) // The chart has a default.
	}
	for i := range d.plan.Migrations {
		if job := &d.plan.Migrations[i]; values.Apps[job.Name].Database == database {
			empty.Migrations = append(empty.Migrations, job.Spec.Template.Spec.Containers...)
		}
	}
	return empty
}
