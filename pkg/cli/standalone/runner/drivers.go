package runner

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/catalog"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/install"
	"github.com/hyperdapr/dapr/pkg/internal/settings/envsubst"
	"github.com/hyperdapr/dapr/pkg/internal/settings/valuecheck"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// installDrivers installs daprd-all if a component or the name resolution needs it. The installation on the first
// run omits that program.
func (r *run) installDrivers(ctx context.Context) error {
	forComponent := slices.ContainsFunc(r.components, func(c *resource.Component) bool {
		known := catalog.Find(c.Spec.Type, c.Spec.Version)
		return known != nil && known.OnlyInAll
	})
	if !forComponent && !r.resolverNeedsAll() {
		return nil
	}
	return install.AddAllDrivers(ctx, r.Daprd, install.Source{Payload: embed.Payload()})
}

func (o *RunOptions) resolverNeedsAll() bool {
	if o.Config == "" {
		return false
	}
	config, err := resource.LoadConfigurationWith(envsubst.In(o.Env), o.Config) // the sidecar reports the error
	return err == nil && valuecheck.ResolverOnlyInAll(config.Spec.NameResolution.Component)
}
