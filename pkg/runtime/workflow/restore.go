package workflow

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

const (
	// parallelRestores is how many instances get their timers back at once.
	parallelRestores = 16
	// restoreTimeout limits that for one instance.
	restoreTimeout = time.Minute
)

var _ block.Worker = (*Block)(nil)

// Work implements block.Worker. It follows the MCP servers, starts the engine's reconciliation, and recovers all
// instances after the scheduler has lost its data.
func (b *Block) Work(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { b.followRole(ctx) })
	following.Go(func() { b.records.KeepIndex(ctx, b.log) })
	if b.o.Scheduler != nil && b.o.Hooks == nil {
		if placement := b.o.Actors.Placement(); placement != nil {
			// The hosts of activities are those of the instances, except a sidecar that only stands in.
			following.Go(func() { placement.OnGain(ctx, activity.Type(b.o.Namespace, b.o.AppID), b.engine.Reconcile) })
		}
		b.o.Scheduler.AfterLoss(ctx, engine.WorkflowType(b.o.Namespace, b.o.AppID), b.restore)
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
	return (&restoration{list: b.records.List, recover: b.engine.Recover, log: b.log, query: q}).attempt
}

// restoration is the progress of restore.
type restoration struct {
	list    func(context.Context, record.Query) (record.Page, error)
	recover func(ctx context.Context, id string) error
	log     *slog.Logger

	query  record.Query // for the next page
	listed bool

	mu     sync.Mutex
	failed []string // for the next attempt
}

// attempt does what the earlier ones have left. An instance that fails does not hold up the others.
func (r *restoration) attempt(ctx context.Context) error {
	var restoring errgroup.Group
	restoring.SetLimit(parallelRestores)
	var restored atomic.Int64
	start := func(id string) {
		restoring.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
			defer cancel()
			switch err := r.recover(ctx, id); {
			case err == nil || isNotFound(err):
				restored.Add(1)
			case permanent.FromInstance(err) || permanent.FromStore(err) || status.Code(err) == codes.FailedPrecondition:
				r.log.Error("a workflow instance may lack its timers, and they cannot be restored", "instance", id, "error", err)
			default:
				r.mu.Lock()
				defer r.mu.Unlock()
				r.failed = append(r.failed, id)
				return fmt.Errorf("recover the workflow instance %s: %w", id, err)
			}
			return nil
		})
	}
	again := r.failed
	r.failed = nil
	for _, id := range again {
		start(id)
	}
	var err error
	for !r.listed {
		var page record.Page
		if page, err = r.list(ctx, r.query); err != nil {
			break
		}
		for _, instance := range page.Instances {
			start(instance.ID)
		}
		r.query.Token, r.listed = page.Token, page.Token == ""
	}
	err = cmp.Or(err, restoring.Wait())
	if n := restored.Load(); n > 0 {
		r.log.Warn("the scheduler's data is newer than some workflow instances, so their timers and activities were restored from their histories", "instances", n)
	}
	return err
}
