package lint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/secretsfile"
)

// secretsFile is the content of a JSON file that a secret store of the type local.file reads.
type secretsFile map[string]map[string]string

// settingOf returns the value of a component's setting, or "".
func settingOf(component *resource.Component, name string) string {
	for _, p := range component.Spec.Metadata {
		if strings.EqualFold(p.Name, name) && p.Value != nil {
			return string(*p.Value)
		}
	}
	return ""
}

// isOptional reports whether a secret store of the type local.file starts without its file.
func isOptional(store *resource.Component) bool {
	return kitstrings.IsTruthy(settingOf(store, "optional"))
}

// readSecrets returns nil if a setting that it needs comes from a variable or a secret, because only the sidecar knows that.
func readSecrets(store *resource.Component) (secretsFile, error) {
	for _, p := range store.Spec.Metadata {
		isNeeded := slices.Contains([]string{"secretsfile", "nestedseparator", "multivalued"}, strings.ToLower(p.Name))
		isReference := p.EnvRef != "" || p.SecretKeyRef != nil
		if isNeeded && isReference && p.Value == nil {
			return nil, nil
		}
	}
	return secretsfile.Read(secretsfile.Settings{
		SecretsFile: settingOf(store, "secretsFile"), NestedSeparator: settingOf(store, "nestedSeparator"),
		MultiValued: kitstrings.IsTruthy(settingOf(store, "multiValued")),
	})
}

// warnOfMissing warns of each reference that a file of secrets, which may be nil, cannot serve. The keys of refs are
// fields, and suffix ends the message.
func (c *checker) warnOfMissing(h *resource.Header, store string, file secretsFile, refs map[string]resource.SecretKeyRef, suffix string) {
	if file == nil {
		return
	}
	for _, at := range slices.Sorted(maps.Keys(refs)) {
		name, key := refs[at].Name, cmp.Or(refs[at].Key, refs[at].Name)
		secret, hasSecret := file[name]
		_, hasKey := secret[key]
		switch {
		case !hasSecret:
			c.warning(h, at+".name", "the secret store %s has no secret %q%s", store, name, suffix)
		case !hasKey:
			c.warning(h, at+".key", "the secret store %s has no key %q in the secret %q%s", store, key, name, suffix)
		}
	}
}

// checkStoreIsNamed warns of references to secrets in a component that names no secret store. They are
// no errors, because they are right in Kubernetes.
func (c *checker) checkStoreIsNamed(component *resource.Component) {
	if component.Auth.SecretStore != "" {
		return
	}
	for i, item := range component.Spec.Metadata {
		if item.SecretKeyRef == nil || item.Value != nil || item.EnvRef != "" {
			continue
		}
		effect := item.Name + " is empty"
		if resource.Protects(item.Name) {
			effect = "the component does not start"
		}
		c.warning(component.Head(), fmt.Sprintf("spec.metadata[%d].secretKeyRef", i), "outside Kubernetes, %s: set auth.secretStore to the name of a secret store", effect)
	}
}

// checkMCPServer checks the server's references to secrets. Package resource has checked the rest.
func (c *checker) checkMCPServer(server *resource.MCPServer) {
	switch store, field, refs := server.Server.Endpoint.Secrets(); {
	case len(refs) == 0, store == "kubernetes", store == "" && c.forCluster(server.Head()):
	case store == "":
		c.warning(server.Head(), field, "outside Kubernetes, the sidecar cannot read the secrets of this server: set it to the name of a secret store")
	default:
		c.checkSecrets(server.Head(), store, field, refs)
	}
}
