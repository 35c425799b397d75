package all

import (
	contrib "github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/configuration/azure/appconfig"
	kitlogger "github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/configuration/postgresql"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

func init() {
	configuration.Drivers.Register("configuration.azure.appconfig", libraryConfiguration(appconfig.NewAzureAppConfigurationStore))
	configuration.Drivers.Register("configuration.postgres", drivers.Library(postgresql.New))
	configuration.Drivers.Register("configuration.postgresql", drivers.Library(postgresql.New))
}

func libraryConfiguration(newDriver func(kitlogger.Logger) contrib.Store) component.Factory[configuration.Driver] {
	return drivers.Library(func(l kitlogger.Logger) configuration.Driver { return configuration.FromLibrary(newDriver(l)) })
}
