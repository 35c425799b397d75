package engine

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// A suspension needs no worker, because workers differ in what they make of one. From its arrival on, the instance has
// no turn, and all other events wait in the inbox. The resumption goes to a worker together with these.

// hold keeps the waiting events of a suspended instance from the workers, and moves the suspension into the history.
// Before the first turn, that stays in the inbox too: workers take the first event of a history for the start.
func (in *instance) hold() error {
	in.dropTurn()
	if !in.steered || in.index.Started == nil {
		return nil
	}
	waiting := in.waiting()
	c := change{taken: len(waiting)}
	if in.index.Suspension == nil {
		at := slices.IndexFunc(waiting, func(e *event) bool { return e.GetExecutionSuspended() != nil })
		c.Change = record.Change{History: []*event{turnStarted(in.e.o.Clock.Now()), waiting[at]}}
	}
	c.Inbox = slices.DeleteFunc(waiting, isSuspendOrResume)
	return in.commit(c)
}

// steering reports whether a resumption is about to take effect.
func (in *instance) steering() bool {
	return in.runnable() && slices.ContainsFunc(in.rec.Inbox, isSuspendOrResume)
}
