package engine

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retention"
)

// handleReminder passes a firing to the part that has created the reminder. After an error, it fires again.
func (e *Engine) handleReminder(ctx context.Context, c *host.Call) error {
	name := c.Reminder.GetName()
	expiry, isExpiry := retention.ParseShared(name)
	switch {
	case c.Type == e.retentionReminders.ActorType && name == purgedName:
		return e.deliverPurgeNotice(ctx, c.Reminder.GetData())
	case c.Type == e.retentionReminders.ActorType:
		return e.retention.HandleOwn(ctx, c.ID, c.Reminder.GetData())
	case c.Type != e.workflowType && isExpiry:
		return e.retention.HandleShared(ctx, expiry)
	case c.Type != e.workflowType:
		return e.recovery.HandleSharedReminder(ctx, c.ID, name)
	case e.recovery.HandleOwnReminder(ctx, c.ID, name):
		// No owner has died.
		return nil
	}
	r := &request{source: fromReminder}
	r.do = func(in *instance) error { return in.admitReminder(r, name) }
	return e.submit(ctx, c.ID, r)
}

// admitReminder handles the firing of a reminder of WorkflowType, other than this sidecar's recovery reminder.
func (in *instance) admitReminder(r *request, name string) error {
	if !in.data.exists() {
		in.engine.opts.Log.Warn("a reminder belongs to a workflow instance that is not in the state store: its start has failed, it was purged, or the store has lost it",
			"instance", in.id, "reminder", name)
	}
	switch {
	case isTimerReminder(name):
		return in.admitTimerReminder(r, name)
	case !recovery.IsReminder(name):
		// It is one of Dapr's.
		return in.reconcileFully()
	case in.engine.recovery.HandleOwnReminder(in.ctx, in.id, name):
		// It has fired while it was being created.
		return nil
	}
	// An instance that has ended and has no work left must not start its unawaited children again, which may be purged.
	if in.data.index.Ended == nil || in.data.working() || recovery.IsLegacyReminder(name) {
		if err := in.takeOver(); err != nil {
			return err
		}
	}
	in.guard.DeleteReminder(name)
	return nil
}

func (e *Engine) warnOfReminder(err error) {
	e.warnReminder.Do(func() { e.opts.Log.Warn("a reminder of the app's workflows has failed, and fires again", "error", err) })
}
