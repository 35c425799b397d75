package all

import (
	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/runtime/secret"
	"github.com/hyperdapr/dapr/pkg/runtime/secret/library"
)

func init() {
	r := &secret.Drivers
	r.Register("secretstores.aws.parameterstore", components.Library(library.NewAWSParameterStore))
	r.Register("secretstores.aws.secretmanager", components.Library(library.NewAWSSecretsManager))
	r.Register("secretstores.azure.keyvault", components.Library(library.NewAzureKeyVault))
	r.Register("secretstores.gcp.secretmanager", components.Library(library.NewGCPSecretManager))
	r.Register("secretstores.hashicorp.vault", components.Library(library.NewVault))
}
