package drivers

import (
	"github.com/dapr/components-contrib/secretstores/local/env"

	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/drivers/secret/kubernetes"
	"github.com/hyperdapr/dapr/pkg/drivers/secret/localfile"
)

func init() {
	secret.Drivers.Register("secretstores.kubernetes", kubernetes.New)
	secret.Drivers.Register("secretstores.local.env", Library(env.NewEnvSecretStore))
	secret.Drivers.Register("secretstores.local.file", localfile.New)
}
