package workflow

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

const (
	// parallelRestores is how many instances get their timers back at once.
	parallelRestores = 16
	// restoreTimeout limits that for one instance.
	restoreTimeout = time.Minute
)

var _ block.Worker = (*Block)(nil)

// Work implements block.Worker. It follows the MCP servers, and recovers the instances after the scheduler has lost
// its data.
func (b *Block) Work(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { b.followRole(ctx) })
	if b.o.Scheduler != nil && b.o.Hooks == nil {
		b.o.Scheduler.AfterLoss(ctx, engine.WorkflowType(b.o.Namespace, b.o.AppID), b.restore)
	}
}

// restore recovers the instances that were created before a time, and that may have had a reminder. One that fails
// does not hold up the others.
func (b *Block) restore(ctx context.Context, before time.Time) error {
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
	var restoring errgroup.Group
	restoring.SetLimit(parallelRestores)
	var restored atomic.Int64
	for more := true; more; more = q.Token != "" {
		page, err := b.records.List(ctx, q)
		if err != nil {
			_ = restoring.Wait() // the next attempt repeats them
			return err
		}
		for _, instance := range page.Instances {
			restoring.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
				defer cancel()
				err := b.engine.Recover(ctx, instance.ID)
				if err != nil && !isNotFound(err) {
					return fmt.Errorf("recover the workflow instance %s: %w", instance.ID, err)
				}
				restored.Add(1)
				return nil
			})
		}
		q.Token = page.Token
	}
	err := restoring.Wait()
	if n := restored.Load(); n > 0 {
		b.log.Warn("the scheduler's data is newer than some workflow instances, so their timers and activities were restored from their histories", "instances", n)
	}
	return err
}
