package schedulerapi_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/protocol/scaling"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func TestMethodsNeverChange(t *testing.T) {
	server := grpc.NewServer()
	defer server.Stop()
	demand := struct{ schedulerapi.DemandServer }{}
	schedulerapi.RegisterAdmin(server, schedulerapi.NewAdminClient(nil))
	schedulerapi.RegisterPermits(server, nil)
	schedulerapi.RegisterDemand(server, demand)
	schedulerapi.RegisterReports(server, demand)
	schedulerapi.RegisterReplica(server, nil)
	scaling.RegisterWakeup(server, nil, nil, nil)
	schedulerapi.RegisterNotes(server, nil, nil, nil)

	streams := make(map[string]bool)
	for service, info := range server.GetServiceInfo() {
		for _, method := range info.Methods {
			fullName := "/" + service + "/" + method.Name
			streams[fullName] = method.IsServerStream
			assert.Equal(t, service, schedulerapi.ServiceOf(fullName))
		}
	}
	assert.Equal(t, map[string]bool{
		"/dapr.scheduler.admin.v1.Admin/List":         false,
		"/dapr.scheduler.admin.v1.Admin/Get":          false,
		"/dapr.scheduler.admin.v1.Admin/Delete":       false,
		"/dapr.scheduler.admin.v1.Admin/Import":       false,
		"/dapr.scheduler.permits.v1.Permits/Hold":     true,
		"/dapr.scheduler.demand.v1.Demand/List":       false,
		"/dapr.scheduler.demand.v1.Demand/Get":        false,
		"/dapr.scheduler.demand.v1.Reports/Send":      false,
		"/dapr.scheduler.wakeup.v1.Wakeup/Announce":   false,
		"/dapr.scheduler.wakeup.v1.Wakeup/Find":       false,
		"/dapr.scheduler.recovery.v1.Recovery/Check":  false,
		"/dapr.scheduler.recovery.v1.Recovery/Done":   false,
		"/dapr.scheduler.recovery.v1.Replica/Promote": false,
	}, streams)
	assert.Equal(t, "/dapr.scheduler.admin.v1.Admin/List", schedulerapi.AdminList.FullName())
}
