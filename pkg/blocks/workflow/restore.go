package workflow

import (
	"context"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

var _ block.Worker = (*Block)(nil)

// Work implements block.Worker. It follows the MCP servers, the app and the workers, keeps the index, and connects two sources to the recovery
// controller: changes of placement, and a scheduler that has lost its data.
func (b *Block) Work(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { b.followRole(ctx) })
	following.Go(func() { b.records.KeepIndex(ctx, b.log) })
	following.Go(func() { b.engine.Unverified().Run(ctx) })
	if b.o.Actors.Placement() != nil {
		following.Go(func() { b.followApp(ctx) })
	}
	if b.o.Scheduler != nil && b.o.Actors.Placement() != nil {
		following.Go(func() { b.hostWithoutWorker(ctx) })
	}
	if b.o.Scheduler != nil && b.o.Hooks == nil {
		if placement := b.o.Actors.Placement(); placement != nil {
			// The hosts of activities are those of the instances, except a sidecar that only stands in.
			following.Go(func() {
				placement.OnHostChange(ctx, activity.Type(b.o.Namespace, b.o.AppID), b.hostsChanged)
			})
			following.Go(func() { placement.OnHostChange(ctx, engine.QueueType(b.o.Namespace, b.o.AppID), b.queueHostsChanged) })
		}
		b.o.Scheduler.AfterLoss(ctx, engine.WorkflowType(b.o.Namespace, b.o.AppID), b.restore)
	}
}

func (b *Block) hostsChanged(change placementclient.HostChange) {
	b.engine.Recovery().HostsChanged(change)
	if change.Joined && b.o.Signer.On() {
		b.engine.Unverified().Search()
	}
}

// restore returns a function that recovers the instances that were created before a time, and that may have had a reminder.
func (b *Block) restore(before time.Time) func(context.Context) error {
	q := record.Query{CreatedBefore: before, Limit: record.MaxLimit, Statuses: []protos.OrchestrationStatus{
		protos.OrchestrationStatus_ORCHESTRATION_STATUS_PENDING, protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING,
		protos.OrchestrationStatus_ORCHESTRATION_STATUS_SUSPENDED, protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED,
	}}
	for _, ended := range []protos.OrchestrationStatus{
		protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED, protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED,
		protos.OrchestrationStatus_ORCHESTRATION_STATUS_TERMINATED,
	} {
		if _, purged := b.retention(ended); purged {
			q.Statuses = append(q.Statuses, ended)
		}
	}
	return func(ctx context.Context) error { return b.engine.Recovery().Restore(ctx, &q) }
}
