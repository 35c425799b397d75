package host

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

// This file has the optional interfaces of a host.Placement. The host looks for them at run time, so a
// Placement asserts each one that it implements. The host calls their methods from many goroutines.

// Mover is a Placement that knows where actors move.
type Mover interface {
	// Move is placementclient.Client.Move.
	Move(actorType, id string) (self, next placementclient.Host)
	// FormerHosts is placementclient.Client.FormerHosts.
	FormerHosts(actorType string) []placementclient.Host
}

// Lister is a Placement that knows all hosts of a type.
type Lister interface {
	// Hosts is placementclient.Client.Hosts.
	Hosts(ctx context.Context, actorType string) ([]placementclient.Host, error)
}

// Waker is a Placement that can wake the app of an actor type.
type Waker interface {
	// AwaitHost is workload.Tracker.Await for an actor type that has no host.
	AwaitHost(ctx context.Context, hold *workload.Hold, actorType string) (woken bool, err error)
}
