package activity

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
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

// ending is what the tasks of an Ending share. Runner.mu protects it.
type ending struct {
	Ending
	logged bool
}

// End drops the activities of ended executions that a limit holds back, now or later. The others run. It does not wait.
func (r *Runner) End(instanceID string, e Ending) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.instances[instanceID]
	if g == nil || r.life.Err() != nil {
		return
	}
	end := &ending{Ending: e}
	for _, s := range g.starts {
		if s.end == nil && e.Includes(s.executionID) {
			s.end = end
			r.watchEnded(s)
		}
	}
	r.dropWaiting(g, func(s *start) bool { return s.end.Failed })
}

// isDroppedAfter reports whether an attempt with an error, which may be nil, was the last one for an ended execution.
func (s *start) isDroppedAfter(err error) bool {
	if s.end == nil || err == nil {
		return false
	}
	return s.end.Failed || s.tries.atLimit && errors.Is(err, errNoSlot)
}

// watchEnded makes reviewEnded look at a task, if its execution has ended. The caller holds mu.
func (r *Runner) watchEnded(s *start) {
	if s.end == nil || s.forgotten || r.life.Err() != nil {
		return
	}
	if r.ended == nil {
		r.ended = make(map[*start]struct{})
		r.working.Go(func() {
			for r.reviewEnded(r.life) && backoff.Sleep(r.life, replicaPoll) {
				continue
			}
		})
	}
	r.ended[s] = struct{}{}
}

// reviewEnded drops the watched tasks that a limit holds back, and reports whether others remain.
func (r *Runner) reviewEnded(ctx context.Context) bool {
	before := r.o.Clock.Now().Add(-heldBackAfter)
	atLimit := r.endedAtLimit(ctx, before)
	r.mu.Lock()
	defer r.mu.Unlock()
	isHeldBack := func(s *start) bool {
		l := r.laneOf(s)
		keyAtLimit := l != nil && l.rests()
		return s.mayWaitSince(before) && (keyAtLimit || atLimit[r.targetOf(s)])
	}
	groups := make(map[*group]struct{})
	for s := range r.ended {
		_, wasAsked := atLimit[r.targetOf(s)]
		switch {
		case !s.hasGoroutine():
			groups[s.group] = struct{}{}
		case isHeldBack(s):
			s.tries.atLimit = true
			r.withdraw(s)
			delete(r.ended, s)
		case wasAsked && s.mayWaitSince(before):
			s.tries.reviews++
			if s.tries.reviews >= maxReviews {
				delete(r.ended, s)
			}
		}
	}
	for g := range groups {
		r.dropWaiting(g, isHeldBack)
	}
	if len(r.ended) == 0 {
		r.ended = nil
	}
	return r.ended != nil
}

// endedAtLimit asks the replicas which activities are at a limit, of those that a watched task may be waiting for.
func (r *Runner) endedAtLimit(ctx context.Context, before time.Time) map[queueKey]bool {
	atLimit := make(map[queueKey]bool)
	r.mu.Lock()
	for s := range r.ended {
		if s.mayWaitSince(before) {
			atLimit[r.targetOf(s)] = false
		}
	}
	r.mu.Unlock()
	reports := make(map[string][]slots.Report)
	for target := range atLimit {
		if _, ok := reports[target.appID]; !ok {
			reports[target.appID] = r.o.Reports(ctx, target.appID)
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
func (r *Runner) dropWaiting(g *group, matches func(*start) bool) {
	// All are chosen first, because the end of a lane changes what matches.
	chosen := make(map[*ending][]*start)
	for _, s := range g.starts {
		if s.end != nil && !s.hasGoroutine() && matches(s) {
			chosen[s.end] = append(chosen[s.end], s)
		}
	}
	for _, starts := range chosen {
		r.reportDropped(starts...)
		for _, s := range starts {
			r.giveUp(s)
		}
	}
	isForgotten := func(s *start) bool { return s.forgotten }
	g.starts = slices.DeleteFunc(g.starts, isForgotten)
	g.held = slices.DeleteFunc(g.held, isForgotten)
	r.activateHeld(g)
	if len(g.starts) == 0 {
		delete(r.instances, g.id)
	}
}

// reportDropped tells the log and the instance of tasks with the same ending. The caller holds mu.
func (r *Runner) reportDropped(starts ...*start) {
	first := starts[0]
	end := first.end
	if !end.logged {
		end.logged = true
		level := slog.LevelWarn
		if end.Failed {
			level = slog.LevelInfo
		}
		r.o.Log.Log(r.life, level, "queued activities are dropped, because their workflow has ended; await an activity that must run",
			"instance", first.group.id, "activity", r.targetOf(first).name)
	}
	if end.Dropped == nil || r.life.Err() != nil {
		return
	}
	taskIDs := make([]int32, len(starts))
	for i, s := range starts {
		taskIDs[i] = s.taskID
	}
	r.working.Go(func() { end.Dropped(taskIDs) })
}
