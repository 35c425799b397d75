package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

// No attempt begins once the code has stopped waiting for its activity. For example, a deadline beats a charge, and the
// workflow cancels the order. The turn that begins the cancellation holds the charge if that is queued or running. A charge in a
// pause is held when the pause ends, so that code which comes back to it does not shorten the pause.

// verdictDelay is how much longer a pause lasts if no worker can tell whether the code still waits for its activity.
const verdictDelay = 10 * time.Second

// activitiesInFlight returns the IDs of the open activities that are not paused, and that get no result from some events.
func (d *mutableState) activitiesInFlight(events []*event) (ids []int32) {
	results := make(map[int32]bool)
	for _, e := range events {
		if _, id, isResult := dedup.Of(e); isResult {
			results[id] = true
		}
	}
	for _, at := range d.index.steps.Open() {
		step := d.rec.History[at]
		id := step.GetEventId()
		if step.GetTaskScheduled() != nil && !results[id] && !d.attempts[id].Paused() {
			ids = append(ids, id)
		}
	}
	return ids
}

// findLeft returns those of some activities for which the code has stopped waiting in a turn. Any goroutine may call it.
func (e *Engine) findLeft(ctx context.Context, req *protos.WorkflowRequest, response *protos.WorkflowResponse, ids []int32) (retry.Verdict, error) {
	in := retry.Instance{History: req.GetPastEvents(), Inbox: req.GetNewEvents()[1:], Now: e.opts.Clock.Now(), Replay: e.replayOf(ctx, req)}
	left, err := retry.LeftInTurn(in, response, ids)
	if err != nil && ctx.Err() == nil && !errors.Is(err, workers.ErrNoWorker) {
		// The worker has handled the real events, so an invented failure must not keep the instance from going on.
		e.opts.Log.Debug("no replay has shown whether a workflow still waits for its activities", "instance", req.GetInstanceId(), "error", err)
		return retry.Verdict{}, nil
	}
	return left, err
}

// attemptsAfter returns the attempts that a turn releases or holds.
func (d *mutableState) attemptsAfter(t *turn) failures.Attempts {
	held := t.left.Holds(d.attempts)
	if len(held) == 0 {
		return d.releaseHeld(t.awaited)
	}
	maps.DeleteFunc(held, func(id int32, _ failures.Attempt) bool { return d.attempts[id].Paused() })
	maps.Copy(held, d.releaseHeld(t.awaited))
	return held
}

// dropLeft gives up the activities that the code has left in an execution that has continued as new.
func (o *outbox) dropLeft(left retry.Verdict, execution string, generation uint64) {
	queues, ok := o.engine.opts.Activities.(activityQueues)
	if !ok {
		return
	}
	for _, id := range slices.Concat(left.Alone, left.WithBatch) {
		queues.Settled(o.id, execution, generation, id)
	}
}

// endPauses begins some attempts whose pauses are over, or holds them. It may change due.
func (in *instance) endPauses(due failures.Attempts) error {
	d, now := in.data, in.engine.opts.Clock.Now()
	left, err := in.findLeftNow(slices.Collect(maps.Keys(due)))
	if err != nil && !failures.PermanentFromWorker(err) {
		in.engine.opts.Log.Debug("an attempt waits until a worker can replay its workflow", "instance", in.id, "error", err)
		for id, a := range due {
			a.Due = now.Add(verdictDelay).Truncate(time.Millisecond)
			due[id] = a
		}
	}
	maps.Copy(due, left.Holds(d.attempts))
	for _, id := range left.Untested {
		delete(due, id)
	}
	// If timers or untested attempts are due too, the alarm of this commit fires at once.
	return in.committer.commit(change{sent: due})
}

// resendWanted is outbox.resend, but returns holds for the activities that the code has left, or leaves once its due timers
// fire. The caller must commit those. If no worker can tell, it sends all, and the next turn holds those that are still queued.
func (in *instance) resendWanted() (held failures.Attempts) {
	d, o := in.data, in.outbox
	var unsent []int32
	for _, key := range o.openActivities() {
		// An activity that was started after a hold may be the operator's decision, with "retry --start".
		a, hasEntry := d.attempts[key.id]
		wasReleased := hasEntry && a.Exempt == a.Failed
		if !o.activities[key] && !wasReleased {
			unsent = append(unsent, key.id)
		}
	}
	if len(unsent) > 0 && d.phase().Duty(owed.Activity) == owed.Run {
		left, err := in.findLeftNow(unsent)
		if err != nil {
			in.engine.opts.Log.Debug("no replay has shown whether a recovered workflow still waits for its activities", "instance", in.id, "error", err)
		}
		held = left.Holds(d.attempts)
	}
	for id := range held {
		// If the commit fails, resendLost finds the activity.
		o.activities[workKey{executionOf(d.start), id, workRunActivity}] = true
	}
	o.resend()
	return held
}

// findLeftNow judges some open activities outside a turn. It blocks the instance during the replays.
func (in *instance) findLeftNow(ids []int32) (retry.Verdict, error) {
	d := in.data
	return retry.Left(retry.Instance{
		History: d.rec.History, Inbox: d.waiting(), Attempts: d.attempts, Now: in.engine.opts.Clock.Now(), Replay: in.replayer(in.ctx),
	}, ids)
}

// noteLateResult records that an activity of a completed instance is over, because the history takes no result any more. The
// next owner would otherwise run it again with those that are still queued. The result must not be acknowledged if it returns true.
func (in *instance) noteLateResult(execution string, id int32, result *event) (isUnsaved bool) {
	d := in.data
	if _, isUnsaved := d.unsavedAttempts[id]; isUnsaved {
		return true
	}
	isOwed := d.phase() == owed.Completed && d.working() && execution == executionOf(d.start) && d.index.steps.Awaits(dedup.KindTask, id)
	hasRoom := len(d.attempts)+len(d.unsavedAttempts) < failures.MaxActivities
	if !isOwed || !hasRoom || d.attempts[id].Over() {
		return false
	}
	if failed := result.GetTaskFailed(); failed != nil && !d.attempts[id].Paused() {
		in.warnOfLastAttempt(d.activityName(id), d.attempts[id].Next(result).Error)
	}
	d.planAttempt(id, d.attempts[id].End())
	return true
}
