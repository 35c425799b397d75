package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// SecretName describes one secret of an environment, without its value.
type SecretName struct {
	Key string `json:"key"`
	// Store has the secret, or else it is a variable of the app AppID.
	Store string `json:"store,omitempty"`
	AppID string `json:"appId,omitempty"`
	// IsSet is false if only this machine has the secret, or only a resource names it.
	IsSet bool `json:"set"`
	// UsedBy has the apps that restart when it changes.
	UsedBy []string `json:"usedBy"`
}

// SecretNames returns the secrets that the cluster has and those that it lacks: first those of the stores, and then the
// variables. values decide which app loads what. The facts need a Project, and a Cluster with its Secrets.
func (f Facts) SecretNames(values projectchart.Values) (all []SecretName, err error) {
	apps := slices.Sorted(maps.Keys(values.Apps))
	files := f.Cluster.Secrets[projectchart.FilesSecret(f.Project.Name)].Data
	users := usersIn(files)
	for _, store := range mapping.SecretStores(values) {
		stored, err := store.Read(files[store.File()])
		if err != nil {
			return nil, fmt.Errorf("the cluster's file of the store %s is damaged: %w", store.Name, err)
		}
		local, _ := store.Read(f.LocalSecrets[store.File()]) // The sidecars on this machine report a mistake in it.
		for _, key := range union(slices.Collect(maps.Keys(stored)), slices.Collect(maps.Keys(local)), store.RequiredKeys()) {
			_, isSet := stored[key]
			usedBy := slices.DeleteFunc(slices.Clone(apps), func(appID string) bool { return !users.follows(store, appID, key) })
			all = append(all, SecretName{Key: key, Store: store.Name, IsSet: isSet, UsedBy: usedBy})
		}
	}
	for _, appID := range apps {
		stored := f.Cluster.Secrets[projectchart.EnvSecret(f.Project.Name, appID)].Data
		for _, variable := range union(slices.Collect(maps.Keys(stored)), slices.Collect(maps.Keys(f.Project.SecretEnv[appID]))) {
			_, isSet := stored[variable]
			if isSet || !f.isGivenOtherwise(appID, variable) {
				all = append(all, SecretName{Key: variable, AppID: appID, IsSet: isSet, UsedBy: []string{appID}})
			}
		}
	}
	return all, nil
}

// isGivenOtherwise reports whether the values env or envSecret give an app a variable. They win over its envFile.
func (f Facts) isGivenOtherwise(appID, variable string) bool {
	given := f.Overrides.Given.App(appID)
	if _, isPlain := given.Env[variable]; isPlain || given.EnvSecret == nil {
		return isPlain
	}
	_, isStored := f.Cluster.Secrets[*given.EnvSecret].Data[variable]
	return isStored
}

func union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// setCommand returns the command that sets a secret of the environment.
func (p *planner) setCommand(key, store, appID string) string {
	command := "dapr secrets set -e " + p.Values.Environment + " " + key
	switch {
	case appID != "":
		command += " --app-id " + appID
	case len(p.Project.SecretFiles) > 1:
		command += " --store " + store
	}
	return `"` + command + `"`
}

// nameMissingSecrets tells the user which secrets the environment lacks. Those of this machine never go there.
func (p *planner) nameMissingSecrets() {
	all, err := p.SecretNames(p.Values)
	if err != nil {
		p.refuseWith(err)
		return
	}
	missing := slices.DeleteFunc(all, func(s SecretName) bool { return s.IsSet })
	files := projectchart.FilesSecret(p.Project.Name)
	for _, store := range mapping.SecretStores(p.Values) {
		keys := keysOf(missing, store.Name, "")
		file, isInProject := p.Project.SecretFiles[store.File()]
		_, isStored := p.secretData(files)[store.File()]
		if isInProject && !isStored && !file.Optional { // The store does not open without a file.
			p.upload(files, store.File(), []byte("{}"))
		}
		required := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !slices.Contains(store.RequiredKeys(), key) })
		switch {
		case len(required) > 0 && !p.NoStart:
			p.refuse("%s lacks secrets of the store %s without which a Component fails: %s", p.Values.Environment, store.Name, p.howToSet(required, store.Name, ""))
		case len(keys) > 0:
			p.warn("%s lacks secrets of the store %s: %s", p.Values.Environment, store.Name, p.howToSet(keys, store.Name, ""))
		}
	}
	for _, appID := range slices.Sorted(maps.Keys(p.Values.Apps)) {
		if keys := keysOf(missing, "", appID); len(keys) > 0 {
			p.warn("%s lacks variables of the envFile of %s: %s", p.Values.Environment, appID, p.howToSet(keys, "", appID))
		}
	}
}

func keysOf(secrets []SecretName, store, appID string) (keys []string) {
	for _, s := range secrets {
		if s.Store == store && s.AppID == appID {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

func (p *planner) howToSet(keys []string, store, appID string) string {
	if len(keys) == 1 {
		return keys[0] + ". Set it with " + p.setCommand(keys[0], store, appID)
	}
	return strings.Join(keys, ", ") + ". Set each with " + p.setCommand("KEY", store, appID)
}
