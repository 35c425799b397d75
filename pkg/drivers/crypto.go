package drivers

import (
	"github.com/panjf2000/ants/v2"

	"github.com/hyperdapr/dapr/pkg/blocks/crypto"
	"github.com/hyperdapr/dapr/pkg/drivers/crypto/keyfiles"
	"github.com/hyperdapr/dapr/pkg/drivers/crypto/kubernetes"
)

func init() {
	// The library starts this pool in every process and does not use it. It would wake up an idle
	// sidecar three times a second.
	ants.Release()

	crypto.Drivers.Register("crypto.dapr.jwks", Library(keyfiles.NewSet))
	crypto.Drivers.Register("crypto.dapr.kubernetes.secrets", kubernetes.New)
	crypto.Drivers.Register("crypto.dapr.localstorage", Library(keyfiles.NewFolder))
}
