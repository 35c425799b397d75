package local

import (
	"log/slog"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
)

// openPlacement starts placement on the server.
func openPlacement(server *grpc.Server, log *slog.Logger) (stop func()) {
	p := placement.NewServer(placement.Options{OneMachine: true, Log: log})
	p.Register(server)
	return p.Close
}
