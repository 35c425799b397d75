package lint

import (
	"cmp"
	"fmt"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/secretsfile"
)

// secretsFile is the content of a JSON file that a secret store of the type local.file reads.
type secretsFile struct {
	secrets   map[string]map[string]string
	separator string
}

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

func readSecrets(store *resource.Component) (*secretsFile, error) {
	separator := cmp.Or(settingOf(store, "nestedSeparator"), ":")
	secrets, err := secretsfile.Read(secretsfile.Settings{SecretsFile: settingOf(store, "secretsFile"), NestedSeparator: separator})
	return &secretsFile{secrets, separator}, err
}

// has reports whether there is a secret with the name. The name of a nested value has the keys of
// all levels, such as "database:password".
func (s *secretsFile) has(name string) bool {
	for secret := range s.secrets {
		if secret == name || strings.HasPrefix(secret, name+s.separator) { // with multiValued, an object is a secret
			return true
		}
	}
	return false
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
