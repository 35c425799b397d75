package mapping

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// supplySidecar gives an app's sidecar the variables that its resources read. On this machine it has all of the app's.
func (r *resources) supplySidecar(app runfile.App, config *resource.Configuration, mapped *projectchart.App) {
	own := append(r.usedBy(app.AppID), config)
	for _, one := range own {
		h := one.Head()
		for _, name := range r.variablesOf(one) {
			r.SidecarNeeds[app.AppID] = append(r.SidecarNeeds[app.AppID], name)
			if lack := r.supply(app, name, mapped); lack != "" {
				r.refuse("%s: the %s %s reads the variable %s, but %s", h.Source, h.Kind, h.Name(), name, lack)
			}
		}
	}
	for _, store := range resource.Select[*resource.Component](own) {
		if catalog.Canonical(store.Spec.Type) == envSecrets {
			r.supplyStore(app, store, mapped)
		}
	}
	slices.Sort(mapped.SidecarEnv)
	mapped.SidecarEnv = slices.Compact(mapped.SidecarEnv)
}

// variablesOf returns the variables that a resource reads with envRef, or through a secret store.
func (r *resources) variablesOf(one resource.Resource) (names []string) {
	pairs, from := references(one)
	store := r.find(resource.KindComponent, from)
	isFromVariables := store != nil && catalog.Canonical(store.component().Spec.Type) == envSecrets
	for _, pair := range pairs {
		switch {
		case pair.Value == nil && pair.EnvRef != "":
			names = append(names, pair.EnvRef)
		case isSecret(pair) && isFromVariables:
			names = append(names, store.component().Literal("prefix")+pair.SecretKeyRef.Name)
		}
	}
	return names
}

// supplyStore passes on each variable that the app may read from a store of the type envSecrets.
func (r *resources) supplyStore(app runfile.App, store *resource.Component, mapped *projectchart.App) {
	given := r.givenTo(app)
	names := slices.Concat(slices.Sorted(maps.Keys(mapped.Env)), slices.Sorted(maps.Keys(r.SecretEnv[app.AppID])), slices.Sorted(maps.Keys(given.Env)))
	for _, name := range names {
		isReserved := strings.HasPrefix(name, "DAPR_") || slices.Contains([]string{"APP_API_TOKEN", "NAMESPACE", "POD_NAME"}, name)
		if isReserved || !strings.HasPrefix(name, store.Literal("prefix")) {
			continue
		}
		if lack := r.supply(app, name, mapped); lack != "" {
			r.warn("%s: the Component %s lacks the variable %s, because %s", store.Source, store.Name(), name, lack)
		}
	}
	if len(names) == 0 && len(annotatedVariables(given)) == 0 {
		r.warn("%s: the Component %s has none of your shell's variables when it is deployed. Give those that %s reads with the annotation dapr.io/env-from-secret, or under env",
			store.Source, store.Name(), app.AppID)
	}
}

var (
	// assignedName matches a name in dapr.io/env and dapr.io/env-from-secret.
	assignedName = regexp.MustCompile(`(?:^|,)\s*([A-Za-z_]\w*)=`)
	// unfitValue matches what the injector or Kubernetes would change in a value of dapr.io/env.
	unfitValue = regexp.MustCompile(`,\s*[A-Za-z_]\w*=|\n|\s$|\$[$(]`)
	fitName    = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

// annotatedVariables returns the variables that the user's annotations give to the sidecar.
func annotatedVariables(given projectchart.App) (names []string) {
	for _, match := range assignedName.FindAllStringSubmatch(given.Annotations["dapr.io/env"]+","+given.Annotations["dapr.io/env-from-secret"], -1) {
		names = append(names, match[1])
	}
	return names
}

// supply gives the sidecar a variable from where the app has it. If it cannot, it returns the reason with the fix.
func (r *resources) supply(app runfile.App, name string, mapped *projectchart.App) (lack string) {
	given := r.givenTo(app)
	value, isPlain := given.Env[name]
	if !isPlain {
		value, isPlain = mapped.Env[name]
	}
	// As for the app, the user's Secret comes before that of the envFile. The plan of a deployment corrects this by their keys.
	secret := *cmp.Or(given.EnvSecret, new(""))
	if _, isInFile := r.SecretEnv[app.AppID][name]; isInFile {
		secret = cmp.Or(secret, projectchart.EnvSecret(r.Name, app.AppID))
	}
	switch {
	case slices.Contains(annotatedVariables(given), name):
	case name == runner.DatabaseVariable && app.Database != "":
		return "only the app itself gets the URL of its database: use a variable with another name"
	case !fitName.MatchString(name):
		return "a sidecar's variables have only letters, digits and underscores: rename it"
	case isPlain && unfitValue.MatchString(value):
		return "the annotation dapr.io/env cannot carry its value: move it to an envFile"
	case isPlain:
		mapped.SidecarEnv = append(mapped.SidecarEnv, name)
	case secret != "":
		if mapped.SidecarSecrets == nil {
			mapped.SidecarSecrets = map[string]string{}
		}
		mapped.SidecarSecrets[name] = secret
	default:
		return "nothing gives it to the app " + app.AppID + ": put it into an envFile, name a Secret that has it with --set apps." + app.AppID + ".envSecret=SECRET, " +
			"or add --set apps." + app.AppID + ".env." + name + "=VALUE"
	}
	return ""
}
