package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/failures"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/owed"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/reminders"
)

// With activityRetries, a failure becomes no event. One commit records the next attempt and its due time, and leaves the
// instance with only its alarm. At that time, another commit marks the attempt as sent, and the outbox sends it.

// absorbFailure reports whether the TaskFailed of an open activity is kept from the workflow, because a later attempt
// takes its place. The caller must not acknowledge it while that attempt is unsaved.
func (in *instance) absorbFailure(r *request, failed *event) bool {
	d, opts := in.data, &in.engine.opts
	id := failed.GetTaskFailed().GetTaskScheduledId()
	if _, unsaved := d.unsavedAttempts[id]; unsaved {
		return true
	}
	current, known := d.attempts[id]
	if isOutdated(failed, current, r.caller != opts.AppID) {
		return true
	}
	name := d.activityName(id)
	next := current.Next(failed)
	pause, ok := opts.Failures().Pause(name, next.Failed-next.Exempt, failed.GetTaskFailed().GetFailureDetails())
	if !ok || d.hasWaitingResult(id) {
		return false
	}
	if !known && len(d.attempts)+len(d.unsavedAttempts) >= failures.MaxActivities {
		opts.Log.Warn("an activity is not retried, because too many of its instance are: spread the fan-out over child workflows",
			"instance", in.id, "activity", name, "limit", failures.MaxActivities)
		return false
	}
	if !opts.ClockJumps { // A test must know how far to advance the clock.
		pause = backoff.Jitter(pause)
	}
	next.Due = opts.Clock.Now().Add(pause).Truncate(time.Millisecond)
	d.planAttempt(id, next)
	return true
}

// isOutdated reports whether a TaskFailed belongs to an attempt before the current one. Another app may have a sidecar of
// Dapr, whose results never name their attempt, so only their time tells.
func isOutdated(failed *event, current failures.Attempt, fromOtherApp bool) bool {
	attempt := failures.AttemptOf(failed)
	if fromOtherApp && attempt == 0 && current.Failed > 0 {
		return current.Paused() || failed.GetTimestamp().AsTime().UnixMilli() == current.FailedAt.UnixMilli()
	}
	return attempt < current.Failed
}

// planAttempt leaves an attempt for the next commit, so that the failures of a fan-out share a write.
func (d *mutableState) planAttempt(id int32, a failures.Attempt) {
	if d.unsavedAttempts == nil {
		d.unsavedAttempts = make(failures.Attempts)
	}
	d.unsavedAttempts[id] = a
}

func (d *mutableState) activityName(id int32) string {
	return d.index.stepEvent(d.rec.History, id).GetTaskScheduled().GetName()
}

func (d *mutableState) hasWaitingResult(step int32) bool {
	return slices.ContainsFunc(d.waiting(), func(e *event) bool {
		_, id, ok := dedup.Of(e)
		return ok && id == step
	})
}

// hasLostPauses reports whether the record has lost its paused attempts, as by the write of an older sidecar.
func (d *mutableState) hasLostPauses() bool {
	return reminders.EndsPause(d.alarm()) && d.attempts.FirstDue().IsZero()
}

// planAttempts gives a transaction the unsaved attempts and those that it sends. An activity loses its entry when its result
// enters the history.
func (tx *transaction) planAttempts(d *mutableState, sent failures.Attempts) {
	if len(d.attempts)+len(d.unsavedAttempts)+len(sent) == 0 {
		return
	}
	// The next owner of a draining instance needs the number of an attempt to find its run.
	isOver := tx.owed.To.Duty(owed.Pause) == owed.Drop && tx.owed.To.Duty(owed.Activity) != owed.Await
	if !tx.Reset && !isOver {
		tx.attempts = make(failures.Attempts)
		maps.Copy(tx.attempts, d.attempts)
		maps.Copy(tx.attempts, sent)
		maps.Copy(tx.attempts, d.unsavedAttempts)
		tx.paused, tx.owed.Attempts = d.unsavedAttempts, sent
	}
	if tx.owed.Reopens {
		tx.attempts.Renew()
	}
	for _, e := range tx.History {
		if kind, id, _ := dedup.Of(e); kind == dedup.KindTask {
			delete(tx.attempts, id)
		}
	}
	if !maps.Equal(tx.attempts, d.attempts) {
		tx.Attempts = tx.attempts.Encode()
	}
}

// forgetPaused stops waiting for the activities whose attempts are paused.
func (o *outbox) forgetPaused(attempts failures.Attempts) {
	for id, a := range attempts {
		if a.Paused() {
			o.forgetActivity(executionOf(o.data.start), id)
		}
	}
}
