package secret

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// scopes has the Configuration's restrictions for each store.
type scopes map[string]resource.SecretsScope

func newScopes(list []resource.SecretsScope) scopes {
	s := make(scopes, len(list))
	for _, scope := range list {
		s[scope.StoreName] = scope
	}
	return s
}

// allow reports whether the app may read the secret. If the store has allowedSecrets,
// the app may read only these, and the other fields have no effect.
// deniedSecrets also hold for the other names of a secret.
func (s scopes) allow(store, key string, names Naming) bool {
	scope, restricted := s[store]
	switch {
	case !restricted:
		return true
	case len(scope.AllowedSecrets) > 0:
		return slices.Contains(scope.AllowedSecrets, key)
	case slices.ContainsFunc(scope.DeniedSecrets, func(denied string) bool { return key == denied || names.IsAlias(key, denied) }):
		return false
	}
	return !strings.EqualFold(scope.DefaultAccess, "deny")
}
