package plan

import (
	"maps"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// Stored returns the facts with which a deployment repeats the values of a revision, and reads no working tree. The
// servers keep the volumes that they have in current, because a volume cannot shrink. What only the cluster knows, such as
// the secrets and the runtime's image, is decided again.
func Stored(name, namespace string, stored, current projectchart.Values) (Facts, error) {
	stored = withVolumesOf(stored, current)
	stored.Environment = current.Environment
	stored.Apps = maps.Clone(stored.Apps)
	for appID, app := range stored.Apps {
		app.Annotations = maps.Clone(app.Annotations)
		delete(app.Annotations, lossesAnnotation)
		if wanted := stored.Provenance.SidecarSecrets[appID]; wanted != nil {
			app.SidecarSecrets = wanted
		}
		stored.Apps[appID] = app
	}
	overrides, err := projectchart.StoredOverrides(stored)
	return Facts{
		Project:   &mapping.Project{Name: name, Values: stored, SidecarNeeds: stored.Provenance.SidecarNeeds},
		Overrides: overrides, Flags: Flags{ResetValues: true}, Namespace: namespace, Provenance: stored.Provenance,
		Images: mapping.Images{Registry: stored.Registry, Architecture: stored.Architecture},
	}, err
}

// withVolumesOf returns the stored values with the sizes and the classes of the current volumes.
func withVolumesOf(stored, current projectchart.Values) projectchart.Values {
	stored.Postgres.Size = current.Postgres.Size
	stored.Postgres.StorageClass = current.Postgres.StorageClass
	stored.Redis.Size = current.Redis.Size
	stored.Redis.StorageClass = current.Redis.StorageClass
	stored.Backup.Size = current.Backup.Size
	stored.Backup.StorageClass = current.Backup.StorageClass
	return stored
}

// planProvenance adds what Stored and a promotion need later. It comes before the sidecars lose the variables that no Secret has.
func (p *planner) planProvenance() {
	provenance := p.Provenance
	provenance.SidecarNeeds = p.Project.SidecarNeeds
	provenance.SidecarSecrets = make(map[string]projectchart.Texts)
	for appID, app := range p.Values.Apps {
		if len(app.SidecarSecrets) > 0 {
			provenance.SidecarSecrets[appID] = maps.Clone(app.SidecarSecrets)
		}
	}
	if len(p.Images.Users) > 0 { // The facts of Stored have none, and keep those of their revision.
		provenance.Users = make(map[string]projectchart.ImageUser)
		for appID, user := range p.Images.Users {
			provenance.Users[appID] = projectchart.ImageUser(user)
		}
	}
	p.Values.Provenance = provenance
}
