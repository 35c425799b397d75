package mapping

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/secretsfile"
)

// SecretStore is a deployed store of the type secretstores.local.file. Its methods take the key of a value, which joins
// the names of all levels, as in db:password.
type SecretStore struct {
	Name string
	// Separator joins the levels of a key.
	Separator string

	isMultiValued bool
	// scopes has an entry for each app that loads the store. It is zero if the app's Configuration has none.
	scopes map[string]resource.SecretsScope
	// referrers has the apps that load a resource which refers to a secret, by the secret's name.
	referrers map[string][]string
	// required has the secrets without which a sidecar does not start.
	required []string
	// encrypting has the secrets with which a state store encrypts or decrypts.
	encrypting []string
}

// SecretStores returns those among a project's values or a revision's, sorted by name.
func SecretStores(values projectchart.Values) (stores []SecretStore) {
	all := resourcesIn(values)
	appsOf := func(one resource.Resource) []string {
		return slices.DeleteFunc(slices.Sorted(maps.Keys(values.Apps)), func(appID string) bool { return !one.Head().InScope(appID) })
	}
	for _, c := range resource.Select[*resource.Component](all) {
		if catalog.Canonical(c.Spec.Type) != fileSecrets {
			continue
		}
		store := SecretStore{
			Name: c.Name(), Separator: cmp.Or(c.Literal("nestedSeparator"), secretsfile.DefaultSeparator),
			isMultiValued: kitstrings.IsTruthy(c.Literal("multiValued")),
			scopes:        map[string]resource.SecretsScope{}, referrers: map[string][]string{},
		}
		for _, appID := range appsOf(c) {
			store.scopes[appID] = scopeIn(all, values.App(appID).Annotations["dapr.io/config"], store.Name)
		}
		for _, one := range all {
			store.noteReferences(one, appsOf(one))
		}
		stores = append(stores, store)
	}
	slices.SortFunc(stores, func(a, b SecretStore) int { return cmp.Compare(a.Name, b.Name) })
	return stores
}

// noteReferences notes the store's secrets that a resource of these apps refers to.
func (s *SecretStore) noteReferences(one resource.Resource, apps []string) {
	pairs, from := references(one)
	c, isComponent := one.(*resource.Component)
	for _, pair := range pairs {
		if from != s.Name || !isSecret(pair) {
			continue
		}
		secret := pair.SecretKeyRef.Name
		s.referrers[secret] = append(s.referrers[secret], apps...)
		if isEncryptionKey(pair) {
			s.encrypting = append(s.encrypting, secret)
		}
		if isComponent && !c.Spec.IgnoreErrors && !s.isMultiValued {
			s.required = append(s.required, secret)
		}
	}
}

// isEncryptionKey reports whether a setting has the primary, the secondary or the old keys of a state store.
func isEncryptionKey(pair resource.NameValuePair) bool {
	return strings.Contains(strings.ToLower(pair.Name), "encryptionkey")
}

// resourcesIn returns the resources of the kinds that can refer to a secret, or restrict one.
func resourcesIn(values projectchart.Values) (all []resource.Resource) {
	for _, object := range slices.Concat(values.Resources, values.Postgres.Components, values.Redis.Components) {
		var one resource.Resource
		switch object["kind"] {
		case resource.KindComponent:
			one = new(resource.Component)
		case resource.KindConfiguration:
			one = new(resource.Configuration)
		case resource.KindHTTPEndpoint:
			one = new(resource.HTTPEndpoint)
		case resource.KindMCPServer:
			one = new(resource.MCPServer)
		default:
			continue
		}
		_ = projectchart.Convert(object, one) // The object is the JSON form of that type.
		all = append(all, one)
	}
	return all
}

func scopeIn(all []resource.Resource, configuration, store string) (found resource.SecretsScope) {
	for _, config := range resource.Select[*resource.Configuration](all) {
		for _, scope := range config.Spec.Secrets.Scopes {
			if config.Name() == configuration && scope.StoreName == store {
				found = scope
			}
		}
	}
	return found
}

// File returns the store's key in projectchart.FilesSecret, and in Project.SecretFiles.
func (s SecretStore) File() string { return fileKeyOf(s.Name) }

// Read returns the values in the store's file by their keys. An empty file has none.
func (s SecretStore) Read(file []byte) (map[string]string, error) {
	values := make(map[string]string)
	if len(file) == 0 {
		return values, nil
	}
	secrets, err := secretsfile.Parse(file, secretsfile.Settings{SecretsFile: s.File(), NestedSeparator: s.Separator})
	for key, secret := range secrets {
		values[key] = secret[key]
	}
	return values, err
}

// secretOf returns the name under which apps and resources ask for a value.
func (s SecretStore) secretOf(key string) string {
	if s.isMultiValued {
		key, _, _ = strings.Cut(key, s.Separator)
	}
	return key
}

// Referrers returns the apps that load a resource which refers to a value's secret. Secret scopes do not restrict that.
func (s SecretStore) Referrers(key string) []string { return s.referrers[s.secretOf(key)] }

// RequiredKeys returns those without which a Component fails, and its sidecar with it. It has none for a store whose
// secrets have several values.
func (s SecretStore) RequiredKeys() []string { return s.required }

// Encrypts reports whether a value is a key without which stored data may be unreadable.
func (s SecretStore) Encrypts(key string) bool { return slices.Contains(s.encrypting, s.secretOf(key)) }

// Allows reports whether the sidecar of an app would give it a value.
func (s SecretStore) Allows(appID, key string) bool {
	scope, isLoaded := s.scopes[appID]
	hasNoAlias := func(_, _ string) bool { return false }
	return isLoaded && scope.Allows(s.secretOf(key), hasNoAlias)
}
