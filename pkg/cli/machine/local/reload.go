package local

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// FollowReloads starts what an app comes to need of the local service while it runs: the broker, an embedded
// Redis, or the collector of traces. The sidecar asks for that before it applies its files. components reads them.
//
// Call it after Start, and give SidecarEnv to the sidecar afterwards. It works until Close, or until running ends.
func (u *Use) FollowReloads(running context.Context, components func() []*resource.Component) error {
	if u.Program == "" {
		return nil
	}
	u.following = true
	address, stop, err := u.serveStarts(running, func(ctx context.Context) error {
		seen, hasBroker := u.seen, u.hasBroker
		err := u.provide(ctx, components(), u.configuration(), false)
		if err != nil { // the next reload tries again
			u.seen, u.hasBroker = seen, hasBroker
		}
		return err
	})
	if err != nil {
		return err
	}
	u.stopFollowing = stop
	u.SidecarEnv = append(u.SidecarEnv, localservice.ProviderEnv+"="+address)
	return nil
}

// unseen returns the needs that the app has for the first time, and remembers them.
func (u *Use) unseen(all []need) []need {
	return slices.DeleteFunc(all, func(n need) bool {
		seen := slices.Contains(u.seen, n.path())
		if !seen {
			u.seen = append(u.seen, n.path())
		}
		return seen
	})
}
