// Package library has the component library's drivers for Vault and for the secret stores of
// clouds. These stores know a secret by several names, so the drivers here also implement
// secret.Naming: without it, an app could read a secret that its scope denies.
package library

import (
	"context"
	"errors"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"
	"github.com/dapr/components-contrib/secretstores/aws/parameterstore"
	awssecrets "github.com/dapr/components-contrib/secretstores/aws/secretmanager"
	"github.com/dapr/components-contrib/secretstores/azure/keyvault"
	gcpsecrets "github.com/dapr/components-contrib/secretstores/gcp/secretmanager"
	"github.com/dapr/components-contrib/secretstores/hashicorp/vault"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

type store struct {
	secretstores.SecretStore
	// check may be nil.
	check func(name, version string) error
	alias func(alias, name string) bool
	// refresh is 0 for the block's default.
	refresh time.Duration
}

// paidRefresh is the interval for stores that charge for reads. It makes less than 9,000 reads of a secret in a month.
const paidRefresh = 5 * time.Minute

// RefreshInterval returns how often the secrets of components are read again.
func (s store) RefreshInterval() time.Duration { return s.refresh }

// GetSecret implements secretstores.SecretStore.
func (s store) GetSecret(ctx context.Context, r secretstores.GetSecretRequest) (secretstores.GetSecretResponse, error) {
	return s.SecretStore.GetSecret(watchhttp.Context(ctx), r)
}

// BulkGetSecret implements secretstores.SecretStore.
func (s store) BulkGetSecret(ctx context.Context, r secretstores.BulkGetSecretRequest) (secretstores.BulkGetSecretResponse, error) {
	return s.SecretStore.BulkGetSecret(watchhttp.Context(ctx), r)
}

// CheckName implements secret.Naming.
func (s store) CheckName(name string, metadata map[string]string) error {
	if s.check == nil {
		return nil
	}
	return s.check(name, metadata["version_id"])
}

// IsAlias implements secret.Naming.
func (s store) IsAlias(alias, name string) bool { return s.alias(alias, name) }

// GetComponentMetadata returns the names of the settings.
func (s store) GetComponentMetadata() metadata.MetadataMap {
	return s.SecretStore.(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}

// NewVault returns the driver of secretstores.hashicorp.vault. The library's driver puts the name
// and the version into a URL as they are.
func NewVault(l logger.Logger) secretstores.SecretStore {
	return store{vaultStore{vault.NewHashiCorpVaultSecretStore(l)}, checkVault, func(alias, name string) bool {
		return vaultPath(alias) == vaultPath(name) || vaultPath(alias) == path.Clean("/"+name)
	}, 0}
}

func checkVault(name, version string) error {
	plain, err := url.PathUnescape(name)
	switch {
	case err != nil || strings.ContainsAny(name, "?#"):
		return errors.New(`write "?", "#" and "%" in the name as %3F, %23 and %25`)
	case slices.Contains(strings.Split(plain, "/"), ".."):
		return errors.New(`no part of the name may be "..": use a component with another vaultKVPrefix`)
	case strings.Trim(version, "0123456789") != "":
		return errors.New("version_id must be a number")
	}
	return nil
}

// vaultPath returns the path that Vault reads for a name.
func vaultPath(name string) string {
	if plain, err := url.PathUnescape(name); err == nil {
		name = plain
	}
	return path.Clean("/" + name)
}

// NewAWSParameterStore returns the driver of secretstores.aws.parameterstore.
func NewAWSParameterStore(l logger.Logger) secretstores.SecretStore {
	return store{parameterstore.NewParameterStore(l), nil, func(alias, name string) bool { return parameter(alias) == parameter(name) }, paidRefresh}
}

// parameter returns the name of a parameter without its ARN, its first slash, and its version or label.
func parameter(name string) string {
	name = strings.TrimSpace(name)
	if _, resource, ok := strings.Cut(name, ":parameter/"); ok && strings.HasPrefix(name, "arn:") {
		name = resource
	}
	name, _, _ = strings.Cut(name, ":")
	return strings.TrimPrefix(name, "/")
}

// NewAWSSecretsManager returns the driver of secretstores.aws.secretmanager.
func NewAWSSecretsManager(l logger.Logger) secretstores.SecretStore {
	return store{awssecrets.NewSecretManager(l), nil, func(alias, name string) bool {
		return isARNOf(alias, name) || isARNOf(name, alias)
	}, paidRefresh}
}

// isARNOf reports whether arn identifies the named secret. AWS adds a hyphen and six characters to the
// name, and also finds the secret without them.
func isARNOf(arn, name string) bool {
	_, resource, _ := strings.Cut(arn, ":secret:")
	if _, partial, isARN := strings.Cut(name, ":secret:"); isARN {
		name = partial
	}
	suffix, ok := strings.CutPrefix(resource, name)
	return ok && (suffix == "" || len(suffix) == len("-AbCdEf") && suffix[0] == '-')
}

// NewAzureKeyVault returns the driver of secretstores.azure.keyvault. Key Vault ignores the case
// of names.
func NewAzureKeyVault(l logger.Logger) secretstores.SecretStore {
	return store{keyvault.NewAzureKeyvaultSecretStore(l), checkKeyVault, strings.EqualFold, paidRefresh}
}

var keyVaultName = regexp.MustCompile(`^[0-9A-Za-z-]*$`)

// checkKeyVault exists because both values become parts of a path: the name "." with a version
// would read the secret whose name is that version.
func checkKeyVault(name, version string) error {
	if name == "" || !keyVaultName.MatchString(name+version) {
		return errors.New("the name and version_id may contain only the letters a to z, digits and hyphens")
	}
	return nil
}

// NewGCPSecretManager returns the driver of secretstores.gcp.secretmanager. It lists secrets as
// projects/NUMBER/secrets/NAME, and reads one by its NAME.
func NewGCPSecretManager(l logger.Logger) secretstores.SecretStore {
	return store{gcpsecrets.NewSecreteManager(l), nil, func(alias, name string) bool { return path.Base(alias) == path.Base(name) }, paidRefresh}
}
