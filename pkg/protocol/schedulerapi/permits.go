package schedulerapi

import (
	"context"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi/schedulerext"
)

// Permit is a share of a limit on what runs on all replicas of an app.
type Permit = schedulerext.Permit

// HoldFunc serves a permit. It calls granted once, and returns when ctx ends or it can count no more.
type HoldFunc = schedulerext.HoldFunc

// RegisterPermits adds the service for permits to a server.
func RegisterPermits(server grpc.ServiceRegistrar, hold HoldFunc) {
	schedulerext.RegisterPermits(server, hold)
}

// Hold waits for a permit, which lasts until ctx ends. lost waits until that happens or the scheduler stops counting
// it. Dapr's scheduler responds with the code Unimplemented.
func Hold(ctx context.Context, conn grpc.ClientConnInterface, p Permit) (lost func(), err error) {
	return schedulerext.HoldPermit(ctx, conn, p)
}
