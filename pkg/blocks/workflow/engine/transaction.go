package engine

import (
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// This file derives what a commit writes and needs. It does no I/O.

// change is a step from one record to the next.
type change struct {
	record.Change
	// taken is how many of the waiting events the change has used. The others go on waiting.
	taken int
	// skips, unless it is nil, says which of those go on waiting nevertheless. They are written to the inbox.
	skips func(i int) bool
	// saveRest writes those others to the inbox.
	saveRest bool
	// overflows says that the store has refused the late events of a change that fails the instance.
	overflows bool
	// sent has the attempts of activities that begin with the change, or that it holds.
	sent failures.Attempts
}

// uses reports whether the change has used the waiting event with an index.
func (c *change) uses(i int) bool { return i < c.taken && (c.skips == nil || !c.skips(i)) }

// transaction is a change with all that follows from it for the waiting events.
type transaction struct {
	record.Change
	// past is the index of the history that it extends.
	past *historyIndex
	// acknowledged are the requests whose events it stores or makes obsolete.
	acknowledged []*request
	// unsaved are the requests that go on waiting for a commit.
	unsaved []*request
	// late are the events that get no turn, because it ends the instance.
	late []lateEvent
	// passed counts the events that a worker has seen, and that go to a successor.
	passed int
	// started is the ExecutionStarted of the new record.
	started *event
	// needsTurn says that it leaves events in the inbox of an instance that is neither suspended nor queued.
	needsTurn bool
	// keptInbox are the events of the old inbox that stay there, before those of Inbox.
	keptInbox []*event
	// ended says that the instance has ended, with this transaction or before it.
	ended bool
	// expiryReminder is the time of the app's reminder that sees to its expiry, or zero.
	expiryReminder time.Time
	// attempts has all activities that are being retried after the write, and paused the ones whose pause or hold begins with it.
	attempts, paused failures.Attempts
	// owed decides what is sent after the write.
	owed owed.Change
}

// plan returns the transaction for a change.
func plan(d *mutableState, c change) transaction {
	fromInbox := min(c.taken, len(d.rec.Inbox))
	fromUnsaved := c.taken - fromInbox
	tx := transaction{Change: c.Change, acknowledged: d.unsaved[:fromUnsaved], unsaved: d.unsaved[fromUnsaved:], started: d.start}
	tx.DropInbox = fromInbox
	tx.keptInbox = d.rec.Inbox[fromInbox:]
	if c.skips != nil {
		tx.keptInbox = append(skippedEvents(d, c), tx.keptInbox...)
	}

	ends := tx.end() != nil
	if ends {
		tx.keepStarter()
		c.History = tx.History
		tx.addLeftovers(d)
		for _, l := range lateEvents(d, c) {
			if raised.MayStart(l.event) {
				tx.Inbox = append(tx.Inbox, l.event)
			} else {
				tx.late = append(tx.late, l)
			}
		}
		tx.saveLate(d, c.overflows)
	}
	executionOver := c.Reset || ends
	if executionOver || c.skips != nil {
		// The inbox is written anew, without the events that only the old execution could use.
		tx.DropInbox = len(d.rec.Inbox)
		tx.Inbox = append(tx.Inbox, slices.DeleteFunc(slices.Clone(tx.keptInbox), func(e *event) bool { return executionOver && !survives(e, ends) })...)
		tx.keptInbox = nil
	}
	if c.saveRest || executionOver {
		for _, r := range tx.unsaved {
			if !executionOver || survives(r.event, ends) {
				tx.Inbox = append(tx.Inbox, r.event)
			}
		}
		tx.acknowledged = d.unsaved
		tx.unsaved = nil
	}

	tx.past = d.index
	if c.Reset || c.Past != nil {
		tx.past = newHistoryIndex(c.Past)
	}
	if c.Reset {
		tx.started = firstStart(tx.History, tx.Inbox)
	}
	before := tx.past.Progress
	tx.ended = ends || before.Ended != nil
	tx.Ticket = ticketAfter(d, &tx)
	reopens := c.Past != nil && slices.ContainsFunc(c.History, workflowhistory.IsReopening)
	tx.owed = owed.Change{From: owed.Running, To: owed.PhaseOf(before.After(tx.History), tx.Ticket), Events: tx.History, Reopens: reopens}
	if before != (workflowhistory.Progress{}) {
		tx.owed.From = d.phase()
	}
	if tx.owed.To == owed.Failed {
		tx.Inbox = append(tx.Inbox, raised.Suspension(slices.Concat(tx.keptInbox, tx.Inbox))...)
	}
	tx.planAttempts(d, c.sent)
	tx.Backlog = raised.IsBacklog(tx.keptInbox, tx.Inbox)
	staysHeldBack := len(c.History)+len(c.Inbox) == 0 && d.holdsBack()
	hasInbox := len(tx.keptInbox)+len(tx.Inbox) > 0 && !staysHeldBack
	tx.needsTurn = hasInbox && !tx.Ticket.Queued() && before.After(tx.History, tx.keptInbox, tx.Inbox).Suspension == nil
	return tx
}

func skippedEvents(d *mutableState, c change) []*event {
	skipped := make([]*event, 0, d.countWaiting())
	for i, e := range d.waiting()[:c.taken] {
		if c.skips(i) {
			skipped = append(skipped, e)
		}
	}
	return skipped
}

// keepStarter records the event that has started an instance which fails before it gets that event, so that a rerun finds it.
func (tx *transaction) keepStarter() {
	end := tx.end()
	if end.GetExecutionCompleted().GetWorkflowStatus() != failed {
		return
	}
	starters := slices.DeleteFunc(slices.Clone(tx.keptInbox), func(e *event) bool { return !raised.IsStarter(e) })
	if len(starters) == 0 {
		return
	}
	lacksReceipts := workflowhistory.ProgressOf(tx.History).Started != nil && !slices.ContainsFunc(tx.History, raised.IsStarting)
	tx.History = slices.Insert(slices.Clone(tx.History), slices.Index(tx.History, end), starters...)
	if lacksReceipts {
		// Without receipts, the event would count as undecided.
		tx.History[0] = workflowhistory.WithReceipts(tx.History[0], nil)
	}
}

// addLeftovers takes care of the starting events of the history that the instance ends without.
func (tx *transaction) addLeftovers(d *mutableState) {
	if !d.index.hasStarting && !slices.ContainsFunc(tx.History, raised.IsStarting) {
		return
	}
	history := tx.History
	if !tx.Reset {
		history = slices.Concat(d.rec.History, history)
	}
	left := raised.LeftoversOf(history)
	for _, e := range left.Kept {
		tx.Inbox = append(tx.Inbox, raised.AsKept(e))
	}
	raised.MarkSurplus(history, left.Passed)
	tx.Inbox = append(tx.Inbox, left.Passed...)
	tx.passed = len(left.Passed)
	for _, e := range left.Dropped {
		tx.late = append(tx.late, lateEvent{event: e})
	}
}

// survives reports whether a waiting event goes on waiting when its execution is over. After continue-as-new, only the
// results are obsolete.
func survives(e *event, ends bool) bool { return !ends && !isResult(e) }

// end returns the ExecutionCompleted that the transaction adds, or nil.
func (tx *transaction) end() *event { return workflowhistory.ProgressOf(tx.History).Ended }

// lateEvent is an event that the end of its instance leaves behind. request is nil if the event is stored already.
type lateEvent struct {
	event   *event
	request *request
}

// lateEvents returns the waiting events that a change which ends the instance does not record.
func lateEvents(d *mutableState, c change) (late []lateEvent) {
	recorded := make(map[*event]bool, len(c.History))
	for _, e := range c.History {
		recorded[e] = true
	}
	for i, e := range d.waiting() {
		inEarlierExecution := c.Reset && c.uses(i)
		if recorded[e] || inEarlierExecution {
			continue
		}
		l := lateEvent{event: e}
		if i >= len(d.rec.Inbox) {
			l.request = d.unsaved[i-len(d.rec.Inbox)]
		}
		late = append(late, l)
	}
	return late
}
