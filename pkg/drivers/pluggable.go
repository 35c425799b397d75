package drivers

import (
	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/pluggable"
)

func init() {
	binding.Drivers.RegisterPluggable(pluggable.NewBinding)
	pubsub.Drivers.RegisterPluggable(pluggable.NewPubSub)
	secret.Drivers.RegisterPluggable(pluggable.NewSecretStore)
	state.Drivers.RegisterPluggable(pluggable.NewStateStore)
}
