package scheduler

import (
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Register adds the services of a single replica to a gRPC server of the caller. They include those for
// administrators, so only trusted callers may reach that server.
func (s *Scheduler) Register(server grpc.ServiceRegistrar, notes schedulerapi.Notes) {
	schedulerv1.RegisterSchedulerServer(server, s)
	schedulerapi.RegisterAdmin(server, s.Admin())
	schedulerapi.RegisterPermits(server, s.Hold)
	s.RegisterEntries(server)
	schedulerapi.RegisterNotes(server, notes, nil, s)
	schedulerapi.RegisterReports(server, s.Demand())
	schedulerapi.RegisterDemand(server, s.Demand())
}
