package activity

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// A workflow may leave an activity unawaited on purpose. That runs on a quiet day, and so it does when it has to wait for a
// slot. Only a failure, a termination or a purge by request drops it.

// maxLeftBehind limits the tasks of an instance that goes on with another execution. An endless loop of continue-as-new could
// otherwise add tasks faster than a rate lets them run.
const maxLeftBehind = 10_000

// heldBackAfter is how long after a failure a task may still be on its way to a worker, as one that the failing turn has begun.
const heldBackAfter = 5 * patience

// purgeGrace lets a client purge an instance as soon as it has completed, although an unawaited task has yet to find a worker.
const purgeGrace = 30 * time.Second

// Ending describes the end of some executions of an instance.
type Ending struct {
	// Includes reports whether an execution has ended. It must not block.
	Includes func(executionID string) bool
	// Failed drops the activities that wait, or that would be repeated. Otherwise they go on.
	Failed bool
	// Purged says that the history is deleted, and replaces an earlier Ending. ByRequest then drops the activities after purgeGrace.
	Purged, ByRequest bool
	// Continued says that the instance goes on with another execution, so that maxLeftBehind applies.
	Continued bool
	// Dropped gets the numbers of activities that will have no result, on a goroutine of its own. It may be nil.
	Dropped func(taskIDs []int32)
}

// ending is what the tasks of an Ending share. dispatcher.mu protects it.
type ending struct {
	Ending
	logged bool
	// withdraws says that heldBackAfter has passed since a failure, so that the replicas must decline the waiting tasks.
	withdraws bool
	// drained is the callback of Runner.Drain, or nil. It is due when left, the number of its tasks, reaches 0.
	drained func()
	left    int
}

// end implements Runner.End.
func (d *dispatcher) end(instanceID string, e Ending) {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.instances[instanceID]
	if g == nil || d.life.Err() != nil {
		return
	}
	end := &ending{Ending: e}
	for _, s := range g.starts {
		goesOn := s.end != nil && !s.end.Failed && s.end.drained == nil
		isCutShort := goesOn && e.Purged
		mayEnd := s.end == nil || isCutShort
		if mayEnd && e.Includes(s.executionID) {
			s.end = end
		}
	}
	overflows := e.Continued && len(g.starts) > maxLeftBehind
	d.dropWaiting(g, func(s *start) bool {
		isSurplus := overflows && s.end == end && s.held
		return s.end.Failed || isSurplus
	})
	if e.Failed && g.running > 0 {
		time.AfterFunc(heldBackAfter, func() { d.withdrawFailed(g, end) })
	}
	if e.Purged && e.ByRequest {
		time.AfterFunc(purgeGrace, func() {
			d.dropPurged(g, end)
			d.withdrawFailed(g, end)
		})
	}
}

// dropPurged drops the waiting tasks of a purged instance.
func (d *dispatcher) dropPurged(g *group, end *ending) {
	d.mu.Lock()
	defer d.mu.Unlock()
	end.Failed = true
	if d.instances[g.id] == g {
		d.dropWaiting(g, func(s *start) bool { return s.end == end })
	}
}

// reportLost warns if an instance that leaves this sidecar has queued tasks that no history has. The caller holds mu.
func (d *dispatcher) reportLost(g *group) {
	var lost []*start
	for _, s := range g.starts {
		hasNoHistory := s.end != nil && (s.end.Continued || s.end.Purged)
		if hasNoHistory && !s.hasGoroutine() {
			lost = append(lost, s)
		}
	}
	if len(lost) > 0 {
		d.o.Log.Warn("queued activities are lost, because their workflow has continued as new or was purged, and leaves this sidecar; await them first",
			"instance", g.id, "activity", d.targetOf(lost[0]).name, "count", len(lost))
	}
}

// withdrawFailed withdraws the tasks of a failed instance that wait at a replica.
func (d *dispatcher) withdrawFailed(g *group, end *ending) {
	d.mu.Lock()
	defer d.mu.Unlock()
	end.withdraws = true
	for _, s := range g.starts {
		if s.end != end {
			continue
		}
		s.unpark()
		if s.mayWaitAtReplica() {
			d.withdraw(s)
		}
	}
}

// isDroppedAfter reports whether an attempt with an error, which may be nil, was the last one for an ended execution.
func (s *start) isDroppedAfter(err error) bool {
	if s.end == nil || err == nil {
		return false
	}
	if s.end.drained != nil { // After any other error, a replica may still run the task.
		return errors.Is(err, errNoSlot) || errors.Is(err, placementclient.ErrNoHost)
	}
	return s.end.Failed
}

// dropWaiting drops the matching tasks of ended executions that have no goroutine. The caller holds mu.
func (d *dispatcher) dropWaiting(g *group, matches func(*start) bool) {
	// All are chosen first, because the end of a lane changes what matches.
	chosen := make(map[*ending][]*start)
	for _, s := range g.starts {
		if s.end != nil && !s.hasGoroutine() && matches(s) {
			chosen[s.end] = append(chosen[s.end], s)
		}
	}
	for _, starts := range chosen {
		d.reportDropped(starts...)
		for _, s := range starts {
			d.giveUp(s)
		}
	}
	isForgotten := func(s *start) bool { return s.forgotten }
	g.starts = slices.DeleteFunc(g.starts, isForgotten)
	g.held = slices.DeleteFunc(g.held, isForgotten)
	d.activateHeld(g)
	if len(g.starts) == 0 {
		delete(d.instances, g.id)
	}
}

// reportDropped tells the log and the instance of tasks with the same ending. The caller holds mu.
func (d *dispatcher) reportDropped(starts ...*start) {
	first := starts[0]
	end := first.end
	if !end.logged {
		end.logged = true
		level := slog.LevelInfo
		why := "queued activities are dropped, because their workflow has failed or was terminated"
		if end.Purged {
			level = slog.LevelWarn
			why = "queued activities are dropped, because their workflow was purged; await them, or keep the instance longer"
		}
		if end.Continued {
			level = slog.LevelWarn
			why = "queued activities are dropped, because too many wait after continue-as-new; await them, or raise their limit"
		}
		d.o.Log.Log(d.life, level, why, "instance", first.group.id, "activity", d.targetOf(first).name)
	}
	if end.Dropped == nil || d.life.Err() != nil {
		return
	}
	taskIDs := make([]int32, len(starts))
	for i, s := range starts {
		taskIDs[i] = s.taskID
	}
	d.working.Go(func() { end.Dropped(taskIDs) })
}
