// Package cronjob runs a cron binding with oncePerApp as a job of the scheduler, which sends each tick to one replica.
//
// A replica that reads the binding keeps its job registered. Stopping deletes nothing, because other replicas may go on,
// and the ticks must wait otherwise. A replica without the binding deletes the job when no replica takes its tick.
package cronjob

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// giveBackAfter is how long a replica keeps a tick that it cannot deliver, because the scheduler may return it at once.
	giveBackAfter = time.Second
	// abandonAfter is how long a tick must stay without a reader before a replica without its binding deletes the job.
	abandonAfter = time.Minute
)

// Scheduler has the methods of *schedulerclient.Client that Jobs calls. Those with a context block, and return gRPC errors.
type Scheduler interface {
	JobMetadata() *schedulerv1.JobMetadata
	HandleCrons(schedulerapi.Crons, schedulerclient.Handler)
	Get(context.Context, *schedulerv1.GetJobRequest) (*schedulerv1.Job, error)
	Schedule(context.Context, *schedulerv1.ScheduleJobRequest) error
	Delete(context.Context, *schedulerv1.DeleteJobRequest) error
}

// Jobs passes the ticks that a sidecar gets to its bindings. It is safe for concurrent use.
type Jobs struct {
	scheduler Scheduler
	mayRead   func(binding string) bool
	log       *slog.Logger

	mu      sync.Mutex
	readers map[string]*reader // by the job's name
	strays  map[string]stray   // by the job's name
}

// reader is a running call of Timer.Read.
type reader struct {
	cron    schedulerapi.Cron
	deliver schedulerclient.Handler
}

// stray is a tick of a binding that this replica does not read.
type stray struct {
	planned, firstSeen time.Time
	declared           bool // the replica has the component
}

// New makes the scheduler's client pass all ticks to the result. mayRead reports whether the sidecar has a binding that it
// may begin to read, and must not block.
func New(scheduler Scheduler, mayRead func(binding string) bool, log *slog.Logger) *Jobs {
	j := &Jobs{scheduler: scheduler, mayRead: mayRead, log: log, readers: make(map[string]*reader), strays: make(map[string]stray)}
	j.announceLocked()
	return j
}

// attach gives a job's ticks to a reader until ctx ends, or a newer version of the component takes over.
func (j *Jobs) attach(ctx context.Context, job string, r *reader) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	j.readers[job] = r
	delete(j.strays, job)
	j.announceLocked()
	context.AfterFunc(ctx, func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		if j.readers[job] == r {
			delete(j.readers, job)
			j.announceLocked()
		}
	})
}

func (j *Jobs) announceLocked() {
	crons := make(schedulerapi.Crons)
	for job, r := range j.readers {
		crons[job] = r.cron
	}
	j.scheduler.HandleCrons(crons, j.fire)
}

func (j *Jobs) fire(ctx context.Context, tick *schedulerv1.WatchJobsResponse) error {
	j.mu.Lock()
	r := j.readers[tick.GetName()]
	j.mu.Unlock()
	err := schedulerclient.ErrNotDelivered
	if r != nil {
		err = r.deliver(ctx, tick)
	} else {
		j.handleStray(ctx, tick)
	}
	if errors.Is(err, schedulerclient.ErrNotDelivered) {
		backoff.Sleep(ctx, giveBackAfter)
	}
	return err
}

// handleStray relies on the scheduler, which sends a tick here only while no replica reads its binding.
func (j *Jobs) handleStray(ctx context.Context, tick *schedulerv1.WatchJobsResponse) {
	binding := strings.TrimPrefix(tick.GetName(), schedulerapi.CronPrefix)
	declared := j.mayRead(binding)
	if !j.hasWaited(tick, declared) {
		return
	}
	if declared {
		j.log.Warn("the ticks of a cron binding wait in the scheduler, because no running replica handles them", "component", binding)
		return
	}
	if err := j.scheduler.Delete(ctx, &schedulerv1.DeleteJobRequest{Name: tick.GetName(), Metadata: j.scheduler.JobMetadata()}); err != nil {
		j.log.Warn("cannot delete the job of a removed cron binding; trying again", "component", binding, "error", err)
		return
	}
	j.log.Warn("the job of a cron binding is deleted, because no running replica has the component with "+oncePerApp, "component", binding)
}

// hasWaited returns true each time that the same tick has kept coming back for abandonAfter.
func (j *Jobs) hasWaited(tick *schedulerv1.WatchJobsResponse, declared bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	job, planned := tick.GetName(), schedulerapi.Planned(tick)
	switch known := j.strays[job]; {
	case !known.planned.Equal(planned) || known.declared != declared:
		j.strays[job] = stray{planned: planned, firstSeen: time.Now(), declared: declared}
	case time.Since(known.firstSeen) >= abandonAfter:
		delete(j.strays, job)
		return true
	}
	return false
}
