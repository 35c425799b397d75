package runner

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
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
	config, err := resource.LoadConfiguration(resource.EnvIn(o.Env), o.Config) // the sidecar reports the error
	return err == nil && valuecheck.ResolverOnlyInAll(config.Spec.NameResolution.Component)
}
