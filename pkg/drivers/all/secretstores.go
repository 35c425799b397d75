package all

import (
	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/secret/library"
)

func init() {
	r := &secret.Drivers
	r.Register("secretstores.aws.parameterstore", drivers.Library(library.NewAWSParameterStore))
	r.Register("secretstores.aws.secretmanager", drivers.Library(library.NewAWSSecretsManager))
	r.Register("secretstores.azure.keyvault", drivers.Library(library.NewAzureKeyVault))
	r.Register("secretstores.gcp.secretmanager", drivers.Library(library.NewGCPSecretManager))
	r.Register("secretstores.hashicorp.vault", drivers.Library(library.NewVault))
}
