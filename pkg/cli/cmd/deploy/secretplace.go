package deploy

import (
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// maxKeyBytes limits the key of a secret, as Kubernetes does for those of a Secret.
const maxKeyBytes = 253

// secretPlace has the flags that say where a secret belongs.
type secretPlace struct {
	store, appID, secret string
	usedBy               []string
}

// changeOf returns the deletion of a key at that place in a project.
func (p secretPlace) changeOf(key string, facts plan.Facts) (plan.SecretChange, error) {
	change := plan.SecretChange{Key: key, AppID: p.appID, SecretName: p.secret, UsedBy: p.usedBy}
	if p.secret != "" {
		return change, p.checkSecret(key, facts.Project.Name)
	}
	apps := slices.Sorted(maps.Keys(facts.Project.Values.Apps))
	named := p.usedBy
	if p.appID != "" {
		named = []string{p.appID}
	}
	for _, appID := range named {
		if !slices.Contains(apps, appID) {
			return change, cmdutil.FlagErrorf("the project has no app %q, but only %s%s", appID, strings.Join(apps, ", "), nearest.Hint(appID, apps))
		}
	}
	if len(key) > maxKeyBytes || !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl) {
		return change, cmdutil.FlagErrorf("a key is one line of text with at most %d bytes", maxKeyBytes)
	}
	if p.appID != "" {
		return change, p.checkVariable(key)
	}
	var err error
	if change.Store, err = p.chooseStore(mapping.SecretStores(facts.Project.Values)); err != nil {
		return change, err
	}
	if slices.Contains(strings.Split(key, change.Store.Separator), "") {
		return change, cmdutil.FlagErrorf("the key %q has an empty level: %q joins the names of nested secrets", key, change.Store.Separator)
	}
	return change, nil
}

func (p secretPlace) checkSecret(key, project string) error {
	isOwn := p.secret == projectchart.PasswordsSecret(project) || p.secret == projectchart.FilesSecret(project) ||
		strings.HasPrefix(p.secret, projectchart.EnvSecret(project, ""))
	switch {
	case p.store != "" || p.appID != "" || len(p.usedBy) > 0:
		return cmdutil.FlagErrorf("the key of a Secret belongs to no store and no app: with --secret, leave out --store, --app-id and --used-by")
	case len(validation.IsDNS1123Subdomain(p.secret)) > 0:
		return cmdutil.FlagErrorf("%q cannot be the name of a Secret: use lowercase letters, digits and hyphens", p.secret)
	case isOwn:
		return cmdutil.FlagErrorf("the deployment manages the Secret %s: choose another name", p.secret)
	case len(validation.IsConfigMapKey(key)) > 0:
		return cmdutil.FlagErrorf("%q cannot be a key of a Secret: use letters, digits, hyphens, underscores and dots", key)
	}
	return nil
}

func (p secretPlace) checkVariable(name string) error {
	switch {
	case p.store != "":
		return cmdutil.FlagErrorf("--store and --app-id are both given: a secret is either in a store or a variable. To restart only some apps for a store's secret, give --used-by")
	case len(p.usedBy) > 0:
		return cmdutil.FlagErrorf("a variable belongs to one app: leave out --used-by")
	case len(validation.IsEnvVarName(name)) > 0:
		return cmdutil.FlagErrorf("%q cannot be the name of a variable: use letters, digits and underscores, and begin with no digit", name)
	}
	return nil
}

func (p secretPlace) chooseStore(stores []mapping.SecretStore) (mapping.SecretStore, error) {
	var names []string
	for _, store := range stores {
		names = append(names, store.Name)
	}
	i := slices.Index(names, p.store)
	switch {
	case len(stores) == 0:
		return mapping.SecretStore{}, cmdutil.FlagErrorf("the project has no store of the type secretstores.local.file there: add one, or make the secret a variable of an app with --app-id")
	case i >= 0:
		return stores[i], nil
	case p.store != "":
		return mapping.SecretStore{}, cmdutil.FlagErrorf("the project has no store %q of the type secretstores.local.file, but only %s%s", p.store, strings.Join(names, ", "), nearest.Hint(p.store, names))
	case len(stores) > 1:
		return mapping.SecretStore{}, cmdutil.FlagErrorf("the project has several secret stores: name one of %s with --store", strings.Join(names, ", "))
	}
	return stores[0], nil
}

// warnOfPlace says if a new value may not reach the app that it is meant for.
func (opts *secretsOptions) warnOfPlace(change plan.SecretChange, facts plan.Facts) {
	project := facts.Project
	if change.SecretName != "" {
		return
	}
	if change.AppID != "" {
		_, isInRunFile := project.Values.App(change.AppID).Env[change.Key]
		_, isInValues := facts.Overrides.Given.App(change.AppID).Env[change.Key]
		if isInRunFile || isInValues {
			opts.Status.Warning("The app %s also has %s under env, which wins over a secret: remove it there", change.AppID, change.Key)
		}
		return
	}
	for _, appID := range slices.Sorted(maps.Keys(project.SecretEnv)) {
		if _, isVariable := project.SecretEnv[appID][change.Key]; isVariable {
			opts.Status.Warning("The envFile of %s has a variable %s, which this does not set: for that, add --app-id %[1]s", appID, change.Key)
		}
	}
	for _, appID := range change.UsedBy {
		if !change.Store.Allows(appID, change.Key) {
			opts.Status.Warning("The app %s cannot read %s, because of the store's scopes or its Configuration", appID, change.String())
		}
	}
}
