package runner

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/catalog"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/install"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// installDrivers installs daprd-all if a component needs it. The first run has left it out.
func (r *run) installDrivers(ctx context.Context) error {
	if !slices.ContainsFunc(r.components, func(c *resource.Component) bool {
		known := catalog.Find(c.Spec.Type, c.Spec.Version)
		return known != nil && known.OnlyInAll
	}) {
		return nil
	}
	return install.AddAllDrivers(ctx, r.Daprd, install.Source{Payload: embed.Payload()})
}
