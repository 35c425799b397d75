package schedulerclient

import (
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Used reports whether the client has stored something that no history can restore: a job, a delayed event, or a reminder
// of one of the app's own actor types.
func (c *Client) Used() bool { return c.used.Load() }

// OriginStale returns a channel for one receiver. It has a value after a connection has opened, possibly to another
// scheduler, and after Used has become true.
func (c *Client) OriginStale() <-chan struct{} { return c.originStale }

func (c *Client) noteUse(req *schedulerv1.ScheduleJobRequest) {
	actorType := req.GetMetadata().GetTarget().GetActor().GetType()
	isOfWorkflow := reservedactor.Is(actorType) && !reservedactor.IsKind(actorType, reservedactor.Delayed)
	if !isOfWorkflow && !schedulerapi.IsCron(req.GetName()) && !c.used.Load() {
		c.used.Store(true)
		goroutine.Wake(c.originStale)
	}
}
