package local

import (
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
)

// openPlacement starts placement on the server. With a timeout of 0, it has the limits of a cluster.
func openPlacement(server *grpc.Server, timeout time.Duration, log *slog.Logger) (stop func()) {
	p := placement.NewServer(placement.Options{OneMachine: true, HostTimeout: timeout, DisseminateTimeout: timeout, Log: log})
	p.Register(server)
	return p.Close
}
