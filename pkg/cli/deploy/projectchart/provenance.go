package projectchart

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
)

// ProvenanceValue is the name of the value that has a revision's Provenance.
const ProvenanceValue = "provenance"

// Action is the command that has made a revision.
type Action string

// The commands that make revisions.
const (
	Deploy       Action = "deploy"
	Promote      Action = "promote"
	Rollback     Action = "rollback"
	Restore      Action = "restore"
	ChangeSecret Action = "secrets"
)

// Provenance says where a revision comes from, and has what a rollback or a promotion cannot take from a working tree.
// No pod of an app depends on it, so it restarts nothing. A revision of the previous release has none.
type Provenance struct {
	// Action has made the revision with the number Revision. Helm's rollback copies both into a later one.
	Action   Action `json:"action,omitempty"`
	Revision int    `json:"revision,omitempty"`
	// Since is the first revision of this version of the project. A rollback and a changed secret keep it.
	Since int `json:"since,omitempty"`

	// Commit is that of the working tree from which the images were built, or "". Dirty says that the tree had changes.
	Commit string `json:"commit,omitempty"`
	Dirty  bool   `json:"dirty,omitempty"`
	// Files has a checksum of each file that all environments are mapped from, by its path from the run file.
	Files map[string]string `json:"files,omitempty"`
	// Users has the user of each app's image, if it is known.
	Users map[string]ImageUser `json:"users,omitempty"`

	// SidecarSecrets has each app's value of that name, with the variables that no Secret has had yet.
	SidecarSecrets map[string]Texts `json:"sidecarSecrets,omitempty"`
	// SidecarNeeds has the variables without which an app's sidecar does not start.
	SidecarNeeds map[string][]string `json:"sidecarNeeds,omitempty"`
}

// ImageUser is the stored form of a mapping.User.
type ImageUser struct {
	IsRoot bool   `json:"root,omitempty"`
	ID     *int64 `json:"id,omitempty"`
	Group  *int64 `json:"group,omitempty"`
}

// shortCommit is the number of characters by which messages name a commit.
const shortCommit = 12

// Version returns the commit as messages show it, such as 0123456789ab or 0123456789ab-dirty, or "".
func (p Provenance) Version() string {
	version := p.Commit[:min(len(p.Commit), shortCommit)]
	if p.Dirty {
		version += "-dirty"
	}
	return version
}

// ImageOf returns the image of an app, or "" if it is yet to be built.
func (v Values) ImageOf(appID string) string {
	app := v.Apps[appID]
	if app.Image != "" {
		return app.Image
	}
	return v.Images[app.Build]
}

// IsStopped reports whether no app has a replica, as after "dapr deploy --no-start".
func (v Values) IsStopped() bool {
	for id := range v.Apps {
		app := v.App(id)
		isAutoscaled := app.Autoscaled != nil && *app.Autoscaled
		if isAutoscaled || app.Replicas == nil || *app.Replicas > 0 {
			return false
		}
	}
	return true
}

// StoredOverrides returns those among the values of a revision that the user has given. Merging them into these values
// changes nothing.
func StoredOverrides(stored Values) (Overrides, error) {
	all, err := stored.Tree()
	if err != nil {
		return Overrides{}, err
	}
	given := helm.Values{}
	for _, path := range leaves(all) {
		if slices.Contains(stored.Overrides, strings.Join(path, ".")) {
			value, _ := all.Lookup(path...)
			given.Put(value, path...)
		}
	}
	o := Overrides{tree: given, ofEnvironment: stored.EnvironmentValues, storedNames: stored.Overrides}
	o.Given, err = Read(given)
	return o, err
}
