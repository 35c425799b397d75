package owed

import "slices"

// Work is what an instance has to finish, apart from what its alarm covers.
type Work struct {
	Phase      Phase
	HasHistory bool
	// Sent says that an activity or a message has no response, Turn that events wait for a turn or a successor, and
	// Unpublished that a lifecycle event has not left.
	Sent, Turn, Unpublished bool
}

// InFlight reports whether the owner waits for something that runs elsewhere, which keeps the instance in memory.
func (w Work) InFlight() bool { return w.Sent || w.Phase.Duty(Activity) == Await }

// Unfinished reports whether the work would be lost with the sidecar, so that the record must be marked as working.
// That includes the steps of a queued rerun, which are yet to be sent.
func (w Work) Unfinished() bool {
	hasUnsentSteps := w.HasHistory && w.Phase.Duty(Activity) == Later
	return w.InFlight() || w.Turn || w.Unpublished || hasUnsentSteps
}

// Sends reports whether an activity or a message may follow a commit, apart from the request to join a queue.
func (c Change) Sends(hasParent, hasQueue bool) bool {
	reports := hasParent && c.NewDuty(Result) == Run
	leaves := hasQueue && c.NewDuty(Slot) == Drop
	if reports || leaves || len(c.Attempts) > 0 || c.releasesAny() {
		return true
	}
	return slices.ContainsFunc(c.Events, func(e *event) bool {
		kind, isSent := kindOf(e)
		return isSent && c.starts(kind) || e.GetExecutionTerminated().GetRecurse()
	})
}
