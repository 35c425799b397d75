package schedulerservice

import (
	"context"
	"net"

	"golang.org/x/net/netutil"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/scaling"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// maxScalerConnections keeps the clients of the scaler, who need no certificate, from using up the file descriptors.
const maxScalerConnections = 256

// serveScaler responds to KEDA until ctx ends.
func (r *replica) serveScaler(ctx context.Context, l net.Listener) error {
	r.Log.Info("The scaler for KEDA is listening on " + l.Addr().String())
	l = netutil.LimitListener(deadpeer.Listener(l), maxScalerConnections) // ServeGRPC cannot watch the wrapped connections
	return service.ServeGRPC(ctx, l, scaling.NewServer(r.askLeader, ctx.Done()))
}

// askLeader is an scaling.Source.
func (r *replica) askLeader(ctx context.Context, q schedulerapi.DemandQuery) (schedulerapi.DemandState, error) {
	route, err := r.router.find(ctx)
	if err != nil {
		return schedulerapi.DemandState{}, err
	}
	if route.isLocal() {
		return r.engine.Demand().Get(ctx, q)
	}
	state, err := schedulerapi.GetDemand(onBehalf(ctx, route.leader), route.conn, q)
	return state, route.explain(err)
}
