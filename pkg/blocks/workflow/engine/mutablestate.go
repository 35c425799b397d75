package engine

import (
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
)

// mutableState is an instance's record in memory, with the events that have arrived since its last commit. It does
// no I/O. An event waits until a committed turn has taken it: first those of the record's inbox, then the unsaved ones.
type mutableState struct {
	// rec and index are nil until the record is loaded, and after a write whose outcome is unknown.
	rec   *record.Instance
	index *historyIndex
	// verifyErr is why the record has failed its verification, or nil.
	verifyErr error
	// unsaved are the requests whose events are not in the store. Their callers have no response yet.
	unsaved []*request
	// attempts are the stored activity retries. The next commit adds unsavedAttempts, whose failures are not acknowledged yet.
	attempts, unsavedAttempts failures.Attempts
	// gate belongs to the ticket gateOf.
	gate   gateState
	gateOf record.Ticket
	// firedAlarm is the last alarm that has fired here, version counts the loads and the writes, and revision is the
	// record's checksum after the last of them. These outlast unload.
	firedAlarm record.Alarm
	version    uint64
	revision   uint32

	// The remaining fields follow from the history and the waiting events.

	// start is the ExecutionStarted, which may wait for the first turn, or for its commit.
	start *event
	// saveBy is the earliest request.saveBy of the unsaved events.
	saveBy time.Time
	// unsavedBytes is the size of the unsaved events.
	unsavedBytes int
	// raised measures the raised events that wait.
	raised raised.Volume
	// heldBack caches the result of holdsBack, or is nil.
	heldBack *bool
	// terminating says that an ExecutionTerminated waits.
	terminating bool
	// hasSuspendOrResume says that a suspension or a resumption waits.
	hasSuspendOrResume bool
	// suspended says that the instance is suspended once all waiting events are applied.
	suspended bool
}

func (d *mutableState) loaded() bool { return d.rec != nil }

// load takes a record that was read from the store, and its decoded attempts.
func (d *mutableState) load(rec *record.Instance, attempts failures.Attempts, verifyErr error) {
	d.version++
	d.rec = rec
	d.revision = rec.Revision()
	d.index = newHistoryIndex(rec.History)
	d.verifyErr = verifyErr
	d.attempts, d.unsavedAttempts = attempts, nil
	d.gate, d.gateOf = gateState{}, rec.Ticket()
	d.setUnsaved(nil)
}

// unload forgets the record and the unsaved events.
func (d *mutableState) unload() {
	*d = mutableState{firedAlarm: d.firedAlarm, version: d.version, revision: d.revision}
}

// applyCommit follows a transaction that the store has written to the record.
func (d *mutableState) applyCommit(tx *transaction) {
	d.version++
	d.revision = d.rec.Revision()
	d.index = tx.past
	if tx.Ticket != d.gateOf {
		d.gate, d.gateOf = gateState{}, tx.Ticket
	}
	d.index.extend(tx.History)
	d.attempts, d.unsavedAttempts = tx.attempts, nil
	for _, r := range tx.acknowledged {
		if s, ok := signalOf(r.event); ok {
			// The history lacks the signal if its turn has continued as new, but the caller may still repeat it.
			d.index.signals[s] = true
		}
	}
	d.setUnsaved(tx.unsaved)
}

// enqueue makes the event of a request wait for a turn.
func (d *mutableState) enqueue(r *request) {
	if len(d.unsaved) == 0 || r.saveBy.Before(d.saveBy) {
		d.saveBy = r.saveBy
	}
	d.unsaved = append(d.unsaved, r)
	d.unsavedBytes += proto.Size(r.event)
	d.noteWaiting(r.event)
}

// setUnsaved replaces the unsaved events, and derives again all that follows from the record and from them.
func (d *mutableState) setUnsaved(requests []*request) {
	d.start = d.index.Started
	d.raised = raised.Volume{}
	d.terminating = false
	d.hasSuspendOrResume = false
	d.suspended = d.index.Suspension != nil
	for _, e := range d.rec.Inbox {
		d.noteWaiting(e)
	}
	d.unsaved = nil
	d.unsavedBytes = 0
	for _, r := range requests {
		d.enqueue(r)
	}
}

func (d *mutableState) noteWaiting(e *event) {
	d.heldBack = nil
	d.raised.Add(e)
	if d.start == nil && e.GetExecutionStarted() != nil {
		d.start = e
	}
	if e.GetExecutionTerminated() != nil {
		d.terminating = true
	}
	if isSuspendOrResume(e) {
		d.hasSuspendOrResume = true
		d.suspended = e.GetExecutionSuspended() != nil
	}
}

// saveDeadline returns when the unsaved events, or the passing of the last gate, must be committed.
func (d *mutableState) saveDeadline() (at time.Time, ok bool) {
	if d.gate.passedLast() {
		return d.gate.saveBy, true
	}
	return d.saveBy, len(d.unsaved) > 0
}

func (d *mutableState) countWaiting() int { return len(d.rec.Inbox) + len(d.unsaved) }

// holdsBack reports whether all waiting events are a backlog for which the workflow is not ready.
func (d *mutableState) holdsBack() bool {
	if d.raised.Events <= raised.MaxAtOnce || d.raised.Events < d.countWaiting() {
		return false
	}
	if d.heldBack == nil {
		d.heldBack = new(len(d.index.execution(d.rec.History).Offer(d.waiting()).Events()) == 0)
	}
	return *d.heldBack
}

// waiting returns the events that no committed turn has taken, in the order of their arrival.
func (d *mutableState) waiting() []*event {
	all := append(make([]*event, 0, d.countWaiting()), d.rec.Inbox...)
	for _, r := range d.unsaved {
		all = append(all, r.event)
	}
	return all
}

// hasStoredSignal reports whether the history or the inbox has the signal e already.
func (d *mutableState) hasStoredSignal(e *event) bool {
	s, _ := signalOf(e)
	return d.index.signals[s] || slices.ContainsFunc(d.rec.Inbox, func(other *event) bool { return sameEvent(other, e) })
}

// hasUnsavedSignal reports whether the signal e waits for its commit already.
func (d *mutableState) hasUnsavedSignal(e *event) bool {
	return slices.ContainsFunc(d.unsaved, func(r *request) bool { return sameEvent(r.event, e) })
}

// sameEvent compares the timestamps first, because that is much cheaper than proto.Equal.
func sameEvent(a, b *event) bool {
	return a.GetTimestamp().GetNanos() == b.GetTimestamp().GetNanos() && proto.Equal(a, b)
}

// exists reports whether the instance is in the store, or its start waits for a commit.
func (d *mutableState) exists() bool { return d.start != nil || d.rec.Exists() }

// status returns the committed status.
func (d *mutableState) status() protos.OrchestrationStatus {
	return d.rec.Ticket().Status(d.index.Progress, d.rec.Inbox)
}

// startsLater reports whether an execution waits for its start time.
func (d *mutableState) startsLater(started *event, c clock.PassiveClock) bool {
	at := started.GetExecutionStarted().GetScheduledStartTimestamp()
	return at != nil && started != d.index.Started && !d.hasCome(at.AsTime(), c)
}

// hasCome reports whether a time has come, by this sidecar's clock or by the scheduler's, which may be ahead.
func (d *mutableState) hasCome(t time.Time, c clock.PassiveClock) bool {
	return !t.After(c.Now()) || !t.After(d.firedAlarm.Due)
}

func (d *mutableState) alarm() record.Alarm { return d.rec.Summary().Alarm }

func (d *mutableState) noteAlarmFired() { d.firedAlarm = d.alarm() }

// working reports whether the record is marked as having work that would be lost with its owner.
func (d *mutableState) working() bool { return d.rec.Summary().Working }

// notesLifecycle reports whether the record notes a lifecycle event as unpublished.
func (d *mutableState) notesLifecycle() bool { return d.rec.Unpublished() != record.Unpublished{} }

// failedAsTampered reports whether the instance has failed because its history was changed.
func (d *mutableState) failedAsTampered() bool {
	return d.index.Ended != nil && signing.Condemned(d.rec.History)
}

// checkVerified returns why the instance must be left as it is, or nil. Signing may have been turned on or off since the
// record was loaded.
func (d *mutableState) checkVerified(s *signing.Signer) error {
	if d.verifyErr != nil || d.failedAsTampered() {
		return d.verifyErr
	}
	return s.Fits(len(d.rec.History), len(d.rec.Signatures))
}
