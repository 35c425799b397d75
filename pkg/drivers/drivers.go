// Package drivers registers the drivers of the program daprd. The
// package all registers the others, which only the program daprd-all has: they need more
// memory and a longer start.
package drivers

import (
	"log/slog"

	kitlogger "github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/blocks/crypto"
	"github.com/hyperdapr/dapr/pkg/blocks/lock"
	"github.com/hyperdapr/dapr/pkg/blocks/middleware"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Registry is a *component.Registry of any kind of driver.
type Registry interface {
	Check(spec component.Spec) error
	Types() []string
	MetadataNames(spec component.Spec) []string
}

// Registries lists the driver registries of all building blocks with components.
var Registries = []Registry{
	&binarystore.Drivers,
	&binding.Drivers, &configuration.Drivers, &conversation.Drivers, &crypto.Drivers, &lock.Drivers, &middleware.Drivers, &pubsub.Drivers, &secret.Drivers,
	&search.Drivers, &state.Drivers, &vector.Drivers,
}

// Library makes a factory of a constructor of the component library.
func Library[T any](newDriver func(kitlogger.Logger) T) component.Factory[T] {
	return func(l *slog.Logger) T { return newDriver(telemetry.ForDriver(l)) }
}
