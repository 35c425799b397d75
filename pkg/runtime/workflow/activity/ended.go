package activity

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/slots"
)

// A workflow may leave an activity unawaited on purpose, so a regular end drops only the tasks that a limit holds back.
// A task is also queued while its app wakes or a replica stops, so only the replicas' reports show which those are.

// heldBackAfter is how long a task must have waited before a limit counts as the reason. Until then, it may be on its way
// from a full replica to one with a free slot.
const heldBackAfter = 5 * patience

// maxReviews is the number of reports without a full limit after which a task at a replica counts as running. One report
// can miss a limit whose slot is just changing hands.
const maxReviews = 8

// Ending describes the end of some executions of an instance.
type Ending struct {
	// Includes reports whether an execution has ended. It must not block.
	Includes func(executionID string) bool
	// Failed also drops the activities that wait for a replica, or that would be repeated.
	Failed bool
	// Dropped gets the numbers of activities that will have no result, on a goroutine of its own. It may be nil.
	Dropped func(taskIDs []int32)
}

// ending is what the tasks of an Ending share. dispatcher.mu protects it.
type ending struct {
	Ending
	logged bool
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
		if s.end == nil && e.Includes(s.executionID) {
			s.end = end
			d.watchEnded(s)
		}
	}
	d.dropWaiting(g, func(s *start) bool { return s.end.Failed })
}

// isDroppedAfter reports whether an attempt with an error, which may be nil, was the last one for an ended execution.
func (s *start) isDroppedAfter(err error) bool {
	if s.end == nil || err == nil {
		return false
	}
	if s.end.drained != nil { // After any other error, a replica may still run the task.
		return errors.Is(err, errNoSlot) || errors.Is(err, placementclient.ErrNoHost)
	}
	return s.end.Failed || s.tries.atLimit && errors.Is(err, errNoSlot)
}

// watchEnded makes reviewEnded look at a task, if its execution has ended. The caller holds mu.
func (d *dispatcher) watchEnded(s *start) {
	if s.end == nil || s.end.drained != nil || s.forgotten || d.life.Err() != nil {
		return
	}
	if d.ended == nil {
		d.ended = make(map[*start]struct{})
		d.working.Go(func() {
			for d.reviewEnded(d.life) && backoff.Sleep(d.life, replicaPoll) {
				continue
			}
		})
	}
	d.ended[s] = struct{}{}
}

// reviewEnded drops the watched tasks that a limit holds back, and reports whether others remain.
func (d *dispatcher) reviewEnded(ctx context.Context) bool {
	before := d.o.Clock.Now().Add(-heldBackAfter)
	atLimit := d.endedAtLimit(ctx, before)
	d.mu.Lock()
	defer d.mu.Unlock()
	isHeldBack := func(s *start) bool {
		l := d.laneOf(s)
		keyAtLimit := l != nil && l.rests()
		return s.mayWaitSince(before) && (keyAtLimit || atLimit[d.targetOf(s)])
	}
	groups := make(map[*group]struct{})
	for s := range d.ended {
		_, wasAsked := atLimit[d.targetOf(s)]
		switch {
		case !s.hasGoroutine():
			groups[s.group] = struct{}{}
		case isHeldBack(s):
			s.tries.atLimit = true
			d.withdraw(s)
			delete(d.ended, s)
		case wasAsked && s.mayWaitSince(before):
			s.tries.reviews++
			if s.tries.reviews >= maxReviews {
				delete(d.ended, s)
			}
		}
	}
	for g := range groups {
		d.dropWaiting(g, isHeldBack)
	}
	if len(d.ended) == 0 {
		d.ended = nil
	}
	return d.ended != nil
}

// endedAtLimit asks the replicas whether the activities of the watched tasks are at a limit. It skips the tasks that began
// to wait after the time before.
func (d *dispatcher) endedAtLimit(ctx context.Context, before time.Time) map[queueKey]bool {
	atLimit := make(map[queueKey]bool)
	d.mu.Lock()
	for s := range d.ended {
		if s.mayWaitSince(before) {
			atLimit[d.targetOf(s)] = false
		}
	}
	d.mu.Unlock()
	reports := make(map[string][]slots.Report)
	for target := range atLimit {
		if _, ok := reports[target.appID]; !ok {
			reports[target.appID] = d.o.Reports(ctx, target.appID)
		}
		atLimit[target] = slots.AtLimit(target.name, reports[target.appID])
	}
	return atLimit
}

// mayWaitSince reports whether a task has been waiting at its owner, or has been at a replica, since some time.
func (s *start) mayWaitSince(t time.Time) bool {
	if !s.hasGoroutine() {
		return s.since.Before(t)
	}
	return !s.tries.sent.IsZero() && s.tries.sent.Before(t)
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
		level := slog.LevelWarn
		if end.Failed {
			level = slog.LevelInfo
		}
		d.o.Log.Log(d.life, level, "queued activities are dropped, because their workflow has ended; await an activity that must run",
			"instance", first.group.id, "activity", d.targetOf(first).name)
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
