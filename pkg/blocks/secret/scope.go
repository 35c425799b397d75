package secret

import "github.com/hyperdapr/dapr/pkg/resource"

// scopes has the Configuration's restrictions for each store.
type scopes map[string]resource.SecretsScope

func newScopes(list []resource.SecretsScope) scopes {
	s := make(scopes, len(list))
	for _, scope := range list {
		s[scope.StoreName] = scope
	}
	return s
}

// allow reports whether the app may read the secret.
func (s scopes) allow(store, key string, names Naming) bool {
	return s[store].Allows(key, names.IsAlias)
}
