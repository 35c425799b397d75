package schedulerclient

import (
	"context"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
)

// maxDelayed is how many delayed events the replicas of an app publish at the same time. The others wait in the
// scheduler, so any number can be due at once.
const maxDelayed = 64

// ReceiveDelayed is ReceiveJobs for the app's delayed events. They have no scope, because they belong to no store.
func (c *Client) ReceiveDelayed(ctx context.Context, h Handler) { c.receive(ctx, &c.delayed, h) }

// InUse reports whether the scheduler may have something of the app. It is false as long as Options.Needed is, and
// without Needed until a scheduler has responded. It does not make the client connect.
func (c *Client) InUse() bool {
	return c.reached.Load() != nil || c.o.Needed != nil && c.o.Needed()
}

func (c *Client) delayedType() string { return delayedevent.ActorType(c.o.Namespace, c.o.AppID) }

// requestDelayed adds the delayed events to the first message of a stream.
func (c *Client) requestDelayed(initial *schedulerv1.WatchJobsRequestInitial) {
	initial.ActorTypes = append(initial.ActorTypes, c.delayedType())
	initial.ConcurrencyLimits = append(initial.ConcurrencyLimits, &schedulerv1.ConcurrencyLimit{
		MaxConcurrent: maxDelayed, Target: &schedulerv1.ConcurrencyLimit_Actor{Actor: &schedulerv1.ConcurrencyLimitActor{Type: c.delayedType()}},
	})
}
