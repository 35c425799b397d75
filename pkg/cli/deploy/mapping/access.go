package mapping

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/security"
)

// moveCallers removes the namespace from the policies that name an app of the project, which moves with the others. Without
// a namespace, a policy is for the one to which they are deployed.
func (r *resources) moveCallers(policies []resource.AccessPolicy) {
	for i, policy := range policies {
		isOwn := slices.ContainsFunc(r.apps, func(app runfile.App) bool { return app.AppID == policy.AppID && namespaceOf(app) == policy.Namespace })
		hasRule := slices.ContainsFunc(policies, func(other resource.AccessPolicy) bool { return other.AppID == policy.AppID && other.Namespace == "" })
		if isOwn && !hasRule {
			policies[i].Namespace = ""
		}
	}
}

// admitOnlyProject lets only the project's apps invoke an app, unless its Configuration has rules of its own. Actors and
// workflows need no rule, because they refuse other namespaces. all has the Configuration of each of the apps.
func (r *resources) admitOnlyProject(config *resource.Configuration, all []*resource.Configuration) {
	control := &config.Spec.AccessControl
	switch {
	case r.options.Target == Compose: // it has a network of its own
		return
	case strings.EqualFold(control.DefaultAction, "allow"):
		r.warn("%s: accessControl.defaultAction is allow, so the apps of every namespace may invoke those with this Configuration", config.Source.File)
		return
	case control.DefaultAction != "" || len(control.Policies) > 0:
		return
	case r.options.WithoutMTLS:
		r.warn(`The cluster has no mTLS, so the apps of every namespace may invoke the project's. "dapr doctor -k" says how to turn it on`)
		return
	}
	control.DefaultAction = "deny"
	for i, app := range r.apps {
		policy := resource.AccessPolicy{AppID: app.AppID, DefaultAction: "allow"}
		if domain := all[i].Spec.AccessControl.TrustDomain; domain != security.DefaultTrustDomain {
			policy.TrustDomain = domain
		}
		control.Policies = append(control.Policies, policy)
	}
	// The order of the run file must not change the Configuration, and a replica needs no second policy.
	slices.SortStableFunc(control.Policies, func(a, b resource.AccessPolicy) int { return cmp.Compare(a.AppID, b.AppID) })
	control.Policies = slices.CompactFunc(control.Policies, func(a, b resource.AccessPolicy) bool { return a.AppID == b.AppID })
}

// kubernetesSecrets is the store that each sidecar in a cluster has, and the default of references there.
const kubernetesSecrets = "kubernetes"

// hideSecretsOfResources denies an app the secrets that the project's resources use, such as a store's encryption key.
func (r *resources) hideSecretsOfResources(app runfile.App, config *resource.Configuration) {
	secrets := &config.Spec.Secrets
	if r.options.Target == Cluster {
		r.hideSecretsIn(kubernetesSecrets, secrets)
		r.hideLogins(secrets)
	}
	for _, c := range resource.Select[*resource.Component](r.usedBy(app.AppID)) {
		switch {
		case catalog.Canonical(c.Spec.Type) == envSecrets:
			// The sidecar has these beside the app's own variables.
			deny(secrets, c.Name(), projectchart.PostgresVariable, projectchart.RedisVariable)
		case CategoryOf(c) == "secretstores":
			r.hideSecretsIn(c.Name(), secrets)
		}
	}
}

// hideSecretsIn leaves a store alone for which the user has written a scope.
func (r *resources) hideSecretsIn(store string, secrets *resource.Secrets) {
	var names, mayBeWanted []string
	for _, u := range r.used {
		pairs, from := references(u.Resource)
		for _, pair := range pairs {
			if !isSecret(pair) || cmp.Or(from, kubernetesSecrets) != store {
				continue
			}
			names = append(names, pair.SecretKeyRef.Name)
			if !isEncryptionKey(pair) {
				mayBeWanted = append(mayBeWanted, pair.SecretKeyRef.Name)
			}
		}
	}
	hasScope := slices.ContainsFunc(secrets.Scopes, func(scope resource.SecretsScope) bool { return scope.StoreName == store })
	if hasScope || len(names) == 0 {
		return
	}
	slices.Sort(names)
	deny(secrets, store, slices.Compact(names)...)
	if len(mayBeWanted) == 0 {
		return
	}
	slices.Sort(mayBeWanted)
	r.warn("The deployed apps cannot read these secrets of the store %s, which resources use: %s. To decide that yourself, give the store a scope under secrets in the Configuration",
		store, strings.Join(slices.Compact(mayBeWanted), ", "))
}

func deny(secrets *resource.Secrets, store string, names ...string) {
	i := slices.IndexFunc(secrets.Scopes, func(scope resource.SecretsScope) bool { return scope.StoreName == store })
	if i < 0 {
		i = len(secrets.Scopes)
		secrets.Scopes = append(secrets.Scopes, resource.SecretsScope{StoreName: store})
	}
	secrets.Scopes[i].DeniedSecrets = append(secrets.Scopes[i].DeniedSecrets, names...)
}
