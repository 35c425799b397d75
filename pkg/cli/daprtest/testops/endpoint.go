package testops

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// isEndpoint reports whether a sidecar has an HTTPEndpoint with the name. Calls and faults treat it like an app.
func (o *Ops) isEndpoint(ctx context.Context, ps processes, name string) bool {
	names, _ := ask[[]string](ctx, o.world, ps.sidecars, testapi.EndpointsPath, nil) // the caller has an error for a name that is not found
	return slices.Contains(slices.Concat(names...), name)
}
