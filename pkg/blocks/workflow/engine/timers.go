package engine

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// An instance has one reminder for all its timers, paused activities and start time: its alarm. The record names it, and the commit
// that changes the earliest due time replaces it. A firing does not say which timer is meant. It makes the instance
// fire all that are due.

// startPrefix begins the name of the reminder that a record from before alarms has for its start time.
const startPrefix = "start-"

func isTimerReminder(name string) bool {
	return strings.HasPrefix(name, reservedactor.TimerPrefix) || strings.HasPrefix(name, startPrefix) || strings.HasPrefix(name, reservedactor.AttemptPrefix)
}

func fireAt(timer *event) time.Time { return timer.GetTimerCreated().GetFireAt().AsTime() }

func isTimerCreated(e *event) bool { return e.GetTimerCreated() != nil }

func firesTimer(r *request) bool { return r.event.GetTimerFired() != nil }

// timersAfter returns the timers that have yet to fire once more events follow a history, in the order of their due
// times.
func timersAfter(past *historyIndex, more []*event) []*event {
	open := past.timers
	if len(open) == 0 && !slices.ContainsFunc(more, isTimerCreated) {
		return nil
	}
	byID := func(a, b *event) int { return cmp.Compare(a.GetEventId(), b.GetEventId()) }
	events := append(slices.SortedFunc(maps.Values(open), byID), more...)
	if !slices.ContainsFunc(events, func(e *event) bool { return isTimerCreated(e) && !workflowhistory.Endless(e) }) {
		return nil
	}
	steps := past.steps.Excerpt()
	for _, e := range events {
		steps.Add(e)
	}
	var timers []*event
	for _, i := range steps.Timers() {
		timers = append(timers, events[i])
	}
	slices.SortStableFunc(timers, func(a, b *event) int { return fireAt(a).Compare(fireAt(b)) })
	return timers
}

// firstTimer returns the start time that is still to come after a transaction, or else the time of the earliest timer, or nil.
func (c *committer) firstTimer(tx *transaction) *time.Time {
	if tx.needsTurn && c.data.startsLater(tx.started, c.engine.opts.Clock) {
		return new(tx.started.GetExecutionStarted().GetScheduledStartTimestamp().AsTime())
	}
	if timers := timersAfter(tx.past, slices.Concat(tx.History, tx.keptInbox, tx.Inbox)); len(timers) > 0 {
		return new(fireAt(timers[0]))
	}
	return nil
}

// createAlarm gives a transaction its alarm, and creates its reminder, unless the current one is still to fire at the right time.
func (c *committer) createAlarm(tx *transaction) error {
	c.deleteUnusedAlarms()
	current := c.data.alarm()
	if due, endsPause, ok := tx.owed.To.Alarm(c.firstTimer(tx), tx.attempts); ok {
		tx.Alarm = current
		fits := !current.IsZero() && current.Due.Equal(due) && recovery.EndsPause(current) == endsPause
		mayHaveFired := len(tx.owed.Attempts) > 0 || slices.ContainsFunc(tx.acknowledged, firesTimer)
		if !fits || mayHaveFired {
			tx.Alarm = recovery.NewAlarm(due, endsPause)
		}
	}
	c.lastAlarms = [2]record.Alarm{current, tx.Alarm}
	if tx.Alarm.ID == current.ID {
		return nil
	}
	return c.scheduleAlarm(tx.Alarm)
}

// deleteUnusedAlarms deletes the alarm that the last commit has replaced, or its new one if it has failed. After a
// write that has failed, the record must have been loaded again.
func (c *committer) deleteUnusedAlarms() {
	for _, a := range c.lastAlarms {
		// The scheduler itself deletes an alarm whose firing is acknowledged.
		if !a.IsZero() && a.ID != c.data.alarm().ID && a.ID != c.data.firedAlarm.ID {
			c.guard.DeleteReminder(recovery.AlarmName(a))
		}
	}
	c.lastAlarms = [2]record.Alarm{}
}

// scheduleAlarm creates the reminder of an alarm, unless that is zero.
func (s *scope) scheduleAlarm(a record.Alarm) error {
	if a.IsZero() {
		return nil
	}
	return s.engine.reminders.Create(s.ctx, recovery.Reminder{ActorID: s.id, Name: recovery.AlarmName(a), Due: a.Due})
}

// admitTimerReminder handles the firing of an alarm, or of a reminder from before alarms for a timer or a start time.
func (in *instance) admitTimerReminder(r *request, name string) error {
	d := in.data
	if !d.rec.Exists() || d.index.Ended != nil {
		return nil
	}
	if name == recovery.AlarmName(d.alarm()) {
		d.noteAlarmFired()
	} else if strings.HasPrefix(name, reservedactor.AttemptPrefix) {
		// A write in the format from before attempts may have replaced the alarm, and has then dropped the pauses.
		return in.takeOver()
	}
	due := d.attempts.EndPauses(func(t time.Time) bool { return d.hasCome(t, in.engine.opts.Clock) })
	if len(due) > 0 && d.phase().Duty(owed.Pause) == owed.Run {
		return in.endPauses(due)
	}
	if d.index.Started == nil && !d.startsLater(d.start, in.engine.opts.Clock) {
		return in.redispatch()
	}
	timers := timersAfter(d.index, d.waiting())
	if notDue := slices.IndexFunc(timers, func(t *event) bool { return !d.hasCome(fireAt(t), in.engine.opts.Clock) }); notDue >= 0 {
		timers = timers[:notDue]
	}
	switch {
	case len(timers) > 0:
		return in.fire(r, timers)
	case slices.ContainsFunc(d.unsaved, firesTimer):
		// The firing is a repetition, and must not be acknowledged before the commit of the original.
		return errParked
	}
	// The reminder may be that of a former owner whose commit is on its way, and this empty write fences that. It also
	// gives an alarm to a record from before alarms.
	return in.committer.commit(change{})
}

// fire queues the events of some timers. The request gets the last one, and so is acknowledged when all are committed.
func (in *instance) fire(r *request, timers []*event) (queued error) {
	now := in.engine.opts.Clock.Now()
	for i, timer := range timers {
		carrier := r
		if i < len(timers)-1 {
			// After a failed commit, r runs again and fires all timers anew.
			carrier = &request{do: func(*instance) error { return nil }, result: make(chan error, 1)}
		}
		fired := eventAt(now)
		fired.EventType = &protos.HistoryEvent_TimerFired{
			TimerFired: &protos.TimerFiredEvent{TimerId: timer.GetEventId(), FireAt: timer.GetTimerCreated().GetFireAt()},
		}
		queued = in.queue(carrier, fired, resultSaveDelay)
	}
	return queued
}

// Unscheduled returns the ids of the events of an instance's open timers that no reminder is going to fire, and that
// of its ExecutionStarted if the same holds for the start time. With an error, it returns all that need a reminder.
func (e *Engine) Unscheduled(ctx context.Context, id string, history, inbox []*protos.HistoryEvent) (ids []int32, err error) {
	for _, timer := range timersAfter(new(historyIndex), slices.Concat(history, inbox)) {
		ids = append(ids, timer.GetEventId())
	}
	started := firstStart(history, inbox)
	waitsForStartTime := started.GetExecutionStarted().GetScheduledStartTimestamp() != nil && slices.Contains(inbox, started)
	if waitsForStartTime && workflowhistory.ProgressOf(inbox).Suspension == nil {
		// Once the start time has come, the mark as working replaces the alarm.
		if stored, err := e.opts.Records.Get(ctx, id); err != nil || !stored.Working && !stored.Ticket.Queued() {
			ids = append(ids, -1)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	// Any reminder for a timer leads to a commit, which sets the alarm.
	names, err := e.reminders.Names(ctx, id)
	if slices.ContainsFunc(names, isTimerReminder) || waitsForStartTime && slices.ContainsFunc(names, recovery.IsReminder) {
		return nil, nil
	}
	slices.Sort(ids)
	return ids, err
}
