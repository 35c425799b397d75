package all

import (
	"github.com/dapr/components-contrib/crypto/azure/keyvault"

	"github.com/hyperdapr/dapr/pkg/blocks/crypto"
	"github.com/hyperdapr/dapr/pkg/drivers"
)

func init() {
	crypto.Drivers.Register("crypto.azure.keyvault", drivers.Library(keyvault.NewAzureKeyvaultCrypto))
}
