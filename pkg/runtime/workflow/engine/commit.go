package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/signing"
)

// commitTimeout limits a write. A move of the instance does not end it, because its outcome would be unknown.
const commitTimeout = time.Minute

// missingFor is how long a row of an unfinished instance must be missing to count as lost. A replica of the store may lag.
const missingFor = 5 * time.Second

// doubt is what an instance remembers of a write that has failed, and may have been executed.
type doubt struct {
	// execution is set if the write began one. Its history would lack the events of taken, though it has used them.
	execution string
	taken     []*request
	// ended is the ExecutionCompleted from before the write, or nil. If it is still there, the write has asked for nothing.
	ended *event
}

// Load reads an instance from the store. It needs no owner. With a *record.DamagedError, it returns what is left.
func (e *Engine) Load(ctx context.Context, id string) (*record.Instance, error) {
	rec, err := e.readVerified(ctx, id)
	if errors.Is(err, record.ErrNotFound) {
		return nil, errNotFound(id)
	}
	return rec, err
}

// read is the one way from the store. Its results are those of record.Store.Load.
func (e *Engine) read(ctx context.Context, id string) (*record.Instance, error) {
	if !e.canExist(id) {
		return record.Blank(id), record.ErrNotFound
	}
	giveUp := time.Now().Add(missingFor)
	for pauses := (backoff.Doubling{First: firstPause, Longest: time.Second}); ; {
		rec, err := e.o.Records.Load(ctx, id)
		if damage, ok := errors.AsType[*record.DamagedError](err); !ok || !mayBeLate(damage, rec.Summary()) || time.Now().After(giveUp) {
			return rec, err
		}
		if err := pauses.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// mayBeLate reports whether damage, which may be nil, is worth another read.
func mayBeLate(damage *record.DamagedError, s record.Summary) bool {
	return damage != nil && damage.Cause == nil && !hasEnded(s.Status)
}

func (e *Engine) canExist(id string) bool {
	return host.CheckActor(host.Actor{Type: e.workflowType, ID: id}) == nil
}

func lost(damage error) *protos.TaskFailureDetails {
	return &protos.TaskFailureDetails{ErrorType: FailureHistoryLost, ErrorMessage: damage.Error(), IsNonRetriable: true}
}

// load reads the record, and repairs what a failed write or Dapr has left.
func (in *instance) load() error {
	rec, err := in.e.read(in.ctx, in.id)
	if rec == nil {
		return err
	}
	in.rec, in.index, in.reviewed, in.unsure = rec, newHistoryIndex(rec.History), false, in.armed != ""
	in.unverified = in.e.Verify(rec, err)
	in.survey()
	d := in.doubt
	in.doubt = nil
	if d != nil && d.execution != "" && d.execution == executionOf(in.start) {
		in.backlog = slices.DeleteFunc(in.backlog, func(r *request) bool {
			taken := slices.Contains(d.taken, r)
			if taken {
				r.answered <- nil
			}
			return taken
		})
	}
	switch {
	case !rec.Exists():
	case in.index.Ended == nil && errors.Is(in.unverified, signing.ErrTampered):
		failure := signing.Failure(in.unverified)
		in.unverified = nil
		return in.fail(failure)
	case in.unverified != nil:
	case in.index.Ended == nil && (err != nil || in.start == nil):
		if err == nil {
			err = fmt.Errorf("the record of workflow instance %s is damaged: it has no event ExecutionStarted; purge the instance", in.id)
		}
		return in.fail(lost(err))
	case in.index.Ended == nil && rec.Summary().FromDapr:
		return in.recover(true)
	case d != nil && (d.ended == nil || !proto.Equal(d.ended, in.index.Ended)):
		return in.resend()
	}
	return nil //nolint:nilerr // an instance that has ended, or is refused, stays as it is
}

// survey looks through the events that wait for a turn.
func (in *instance) survey() {
	in.start, in.terminating, in.steered, in.suspended = in.index.Started, false, false, in.index.Suspension != nil
	for _, e := range in.waiting() {
		in.noteWaiting(e)
	}
	for i, r := range in.unsaved {
		if i == 0 || r.saveBy.Before(in.saveBy) {
			in.saveBy = r.saveBy
		}
	}
}

func (in *instance) noteWaiting(e *event) {
	if in.start == nil && e.GetExecutionStarted() != nil {
		in.start = e
	}
	in.terminating = in.terminating || e.GetExecutionTerminated() != nil
	if isSuspendOrResume(e) {
		in.steered, in.suspended = true, e.GetExecutionSuspended() != nil
	}
}

// waiting returns the events that no committed turn has taken, in the order of their arrival.
func (in *instance) waiting() []*event {
	all := make([]*event, 0, len(in.rec.Inbox)+len(in.unsaved))
	all = append(all, in.rec.Inbox...)
	for _, r := range in.unsaved {
		all = append(all, r.event)
	}
	return all
}

// change is a step from one record to the next.
type change struct {
	record.Change
	// taken is how many of the waiting events the change has used. The others go on waiting.
	taken int
	// keep writes those others to the inbox.
	keep bool
}

// commit is the one way to the store. It first creates the reminders that the new record depends on. After the write,
// it answers the requests whose events are safe, and sends what the new events ask for.
func (in *instance) commit(c change) error {
	fromInbox := min(c.taken, len(in.rec.Inbox))
	acknowledged, rest := in.unsaved[:c.taken-fromInbox], in.unsaved[c.taken-fromInbox:]
	c.DropInbox = fromInbox
	inbox := in.rec.Inbox[fromInbox:]
	ends := slices.ContainsFunc(c.History, func(e *event) bool { return e.GetExecutionCompleted() != nil })
	if c.Reset || ends { // results belong to the execution that is over
		c.DropInbox, c.Inbox, inbox = len(in.rec.Inbox), append(c.Inbox, surviving(inbox, ends)...), nil
		c.keep = true
	}
	if c.keep {
		for _, r := range rest {
			if !c.Reset && !ends || survives(r.event, ends) {
				c.Inbox = append(c.Inbox, r.event)
			}
		}
		acknowledged, rest = in.unsaved, nil
	}

	if err := in.sign(&c.Change, acknowledged); err != nil {
		return err
	}
	if !in.rec.Exists() || c.Reset && in.index.Ended != nil {
		defer in.checkFirstCommit(time.Now())
	}
	started := in.start
	if c.Reset {
		started = firstStart(c.History, c.Inbox)
	}
	if err := cmp.Or(in.prepare(started, c.History, in.needsTurnAfter(&c.Change, inbox)), in.ctx.Err()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(in.ctx), commitTimeout)
	defer cancel()
	old, oldHistory := in.index, in.rec.History
	if err := in.e.o.Records.Commit(ctx, in.rec, c.Change); err != nil {
		if c.Reset && !permanent.FromStore(err) {
			in.doubt = &doubt{execution: executionOf(started), taken: acknowledged}
		}
		return err
	}

	in.commits++
	in.pauses.Reset()
	in.firings = 0
	if c.Reset {
		in.dropTimers(old.Started, oldHistory, old.steps.Open())
		in.index, in.due = newHistoryIndex(nil), false
	}
	from := len(in.rec.History) - len(c.History)
	cancelled := in.index.extend(c.History)
	in.unsaved = rest
	for _, r := range acknowledged {
		in.noteSaved(r)
	}
	in.survey()
	in.afterCommit(from, cancelled)
	for _, r := range acknowledged {
		r.answered <- nil
	}
	return nil
}

// needsTurnAfter reports whether a change leaves events for a turn. inbox has those that it keeps.
func (in *instance) needsTurnAfter(c *record.Change, inbox []*event) bool {
	var before workflowhistory.Progress
	if !c.Reset {
		before = in.index.Progress
	}
	return len(inbox)+len(c.Inbox) > 0 && before.After(c.History, inbox, c.Inbox).Suspension == nil
}

// checkFirstCommit follows the commit that begins an instance, whatever its outcome. If that was slow, another owner
// may have got its reminders in the meantime. That one has found no instance, and so has dropped them.
func (in *instance) checkFirstCommit(began time.Time) {
	if time.Since(began) > recoverEvery {
		in.armed = ""
		in.handOver()
	}
}

// survives reports whether a waiting event goes on waiting when its execution continues as new, or ends.
func survives(e *event, ends bool) bool {
	_, _, isResult := dedup.Of(e)
	return !ends && !isResult
}

func surviving(events []*event, ends bool) []*event {
	return slices.DeleteFunc(slices.Clone(events), func(e *event) bool { return !survives(e, ends) })
}

// prepare creates the reminders for the new events of an execution, and for an inbox that needs a turn. If the commit
// then fails, they fire and are ignored.
func (in *instance) prepare(started *event, events []*event, hasInbox bool) error {
	var reminders []reminder
	needsRecovery := false
	for _, e := range events {
		switch t := e.GetEventType().(type) {
		case *protos.HistoryEvent_TimerCreated:
			reminders = appendTimer(reminders, started, e)
		case *protos.HistoryEvent_TaskScheduled, *protos.HistoryEvent_ChildWorkflowInstanceCreated, *protos.HistoryEvent_EventSent:
			needsRecovery = true
		case *protos.HistoryEvent_ExecutionTerminated:
			needsRecovery = needsRecovery || t.ExecutionTerminated.GetRecurse()
		case *protos.HistoryEvent_ExecutionCompleted:
			reminders = in.appendRetention(nil, e) // in place of the timers, which nothing awaits
			needsRecovery = needsRecovery || started.GetExecutionStarted().GetParentInstance() != nil
		}
	}
	switch {
	case hasInbox && in.startsLater(started):
		reminders = append(reminders, startReminder(started))
	case hasInbox:
		needsRecovery = true
	}
	if needsRecovery {
		if err := in.armForCommit(); err != nil {
			return err
		}
	}
	return in.schedule(started, reminders)
}

// afterCommit sends what the events from an index on ask for. timers are the indexes of the cancelled ones.
func (in *instance) afterCommit(from int, timers []int) {
	history, o := in.rec.History, in.e.o.Observer
	if in.ctx.Err() != nil {
		in.handOver()
		return
	}
	for i := from; i < len(history); i++ {
		e := history[i]
		if kind, ok := workflowhistory.KindOf(e); ok && in.index.steps.Awaits(kind, e.GetEventId()) {
			in.send(i, false)
		} else if kind, id, ok := dedup.Of(e); ok && kind == dedup.KindChild {
			in.stopEffect(effectKey{executionOf(in.start), id, creating})
		}
		if e.GetExecutionStarted() != nil {
			o.Began(e, history[from].GetTimestamp().AsTime())
		}
		if end := e.GetExecutionCompleted(); end != nil {
			o.Ended(in.start, end.GetWorkflowStatus(), end.GetFailureDetails(), e.GetTimestamp().AsTime())
			timers = append(timers, in.index.steps.Open()...)
			in.reviewed = true
			in.sendEnd()
		}
	}
	in.dropTimers(in.start, history, timers)
}

// handOver tells the next owner of a commit that it may not have read.
func (in *instance) handOver() {
	e, id := in.e, in.id
	e.working.Go(func() {
		ctx, cancel := context.WithTimeout(e.life, commitTimeout)
		defer cancel()
		for pauses := (backoff.Doubling{First: firstPause, Longest: longestPause, Jitter: true}); ctx.Err() == nil; {
			if err := e.Recover(ctx, id); err == nil || isFinal(err) {
				return
			}
			_ = pauses.Wait(ctx) // the loop checks ctx
		}
	})
}

// fail ends the instance without a worker. Its waiting events are lost, except for its start.
func (in *instance) fail(failure *protos.TaskFailureDetails) error {
	in.e.o.Log.Error("a workflow instance has failed", "instance", in.id, "error", failure.GetErrorMessage())
	in.dropTurn()
	now := in.e.o.Clock.Now()
	var events []*event
	if in.index.Started == nil && in.start != nil {
		events = append(events, turnStarted(now), in.start)
	}
	return in.commit(change{Change: record.Change{History: append(events, ending(in.index.steps.NextID(), failed, nil, failure, now))}})
}
