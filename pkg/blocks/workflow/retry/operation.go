package retry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// The record of a retry is sent with every later turn, so it names at most maxRecordedSteps, and has at most
// maxRecordedText characters of each text.
const maxRecordedSteps, maxRecordedText = 20, 300

// maxBriefReplays limits a visit for an explanation, because the instance serves nothing else meanwhile.
const maxBriefReplays = 50

// Owner is the sidecar that owns the instance of a request.
type Owner interface {
	// Visit calls visit while nothing else changes the instance, and commits the result unless it is nil. It calls visit
	// again after a write that may have failed. It returns the instance's status afterwards, or the error of visit.
	// It first waits until the FromOutbox requests of the instance are over.
	Visit(ctx context.Context, visit func(Record) (*Commit, error)) (status string, err error)
	// Call passes a request to Run at the owner of a relative. It is called from many goroutines, but never during a
	// Visit. The error has the gRPC code NotFound if the relative does not exist.
	Call(ctx context.Context, appID, id string, req Request) (Response, error)
}

// Record is an instance in any state.
type Record struct {
	Instance
	ID string
	// Check returns a *Refusal if something outside its events forbids continuing the instance. Visit gets its other errors back.
	Check func() error
	// Report sends the result of an ended instance to its parent again.
	Report func()
}

// Commit is what a retry writes, in one transaction.
type Commit struct {
	// Reopening is nil if the retry only ends pauses. Otherwise History and then Reopening replace the history, and Inbox
	// replaces all waiting events.
	Reopening      *protos.HistoryEvent
	History, Inbox []*protos.HistoryEvent
	// Attempts are those that begin, or are held.
	Attempts failures.Attempts
}

// operation is one request at one instance.
type operation struct {
	Request
	owner Owner

	// The first visit sets id, parent and state, and each visit sets children and compensates.
	id          string
	parent      *protos.ParentInstanceInfo
	state       state
	children    []Step
	compensates bool
	// checked has the dry runs of the children that exist, by the IDs of their steps. It is nil until they are over.
	checked map[int32]Response
	// final becomes Instance.final.
	final map[int32]error
	// commit is the last one that was tried, or that a dry run would try.
	commit *Commit
	done   workflowapi.Retried
	status string
}

// state changes whenever an instance fails, stalls on an error, or continues.
type state struct {
	execution string
	retries   int
	hasError  bool
	// failure is the FailureID of a failed instance, and otherwise 0.
	failure int64
}

func stateOf(rec Record, p workflowhistory.Progress) state {
	s := state{execution: workflowhistory.ExecutionID(p.Start(rec.Inbox)), retries: len(workflowhistory.Reopenings(rec.History...)), hasError: UncaughtError(p) != nil}
	if s.hasError && p.Ended != nil {
		s.failure = FailureID(p.Ended, s.retries)
	}
	return s
}

// FailureID identifies one failure of an instance, by its end or its report to the parent, and the number of its earlier
// retries. The time alone is not enough, because the clock of a test stands still.
func FailureID(failure *protos.HistoryEvent, retries int) int64 {
	return failure.GetTimestamp().AsTime().UnixNano() + int64(retries)
}

// Run serves a request. A refusal is no error, but a Response whose Message is a Refusal.Why.
func Run(ctx context.Context, owner Owner, req Request) (Response, error) {
	o := &operation{Request: req, owner: owner}
	err := o.run(ctx)
	if r, ok := errors.AsType[*Refusal](err); ok {
		o.done = workflowapi.Retried{Status: o.status, Refused: r.Reason, Message: r.Why}
	} else if err != nil {
		return Response{}, err // A visit that ctx has interrupted may still change o.
	}
	if len(o.done.Children) > 0 && len(o.children) > 0 && !o.DryRun && o.From != FromOutbox {
		// The caller should find no child that is still failed. After an error, the outbox continues them later.
		_, _ = owner.Visit(ctx, func(Record) (*Commit, error) { return nil, nil })
	}
	o.done.Status = cmp.Or(o.done.Status, o.status)
	return Response{Retried: o.done, Failure: o.state.failure}, nil
}

func (o *operation) run(ctx context.Context) (err error) {
	if o.status, err = o.owner.Visit(ctx, o.visit); err != nil {
		return err
	}
	if o.asksParent() {
		err := o.askParent(ctx)
		if errors.As(err, new(*Refusal)) && o.From == FromUser && !o.state.hasError {
			return o.endOwnPauses(ctx, err)
		}
		if err != nil || o.done.Parent != "" {
			return err
		}
	}
	if o.onlyConsents() {
		return nil
	}
	if o.awaitsRelatives() {
		if err := o.checkChildren(ctx); err != nil {
			return err
		}
		if o.status, err = o.owner.Visit(ctx, o.visit); err != nil {
			return err
		}
	}
	if o.From == FromChild {
		o.done.Parent = o.id
	}
	return o.continueChildren(ctx)
}

// endOwnPauses serves a request whose children must not continue, and returns the refusal if that leaves nothing to do.
func (o *operation) endOwnPauses(ctx context.Context, refusal error) (err error) {
	o.checked = make(map[int32]Response)
	if o.status, err = o.owner.Visit(ctx, o.visit); err != nil || o.commit != nil {
		return err
	}
	return refusal
}

// asksParent is false for a request that can only end pauses, because those attempts would begin anyway.
func (o *operation) asksParent() bool {
	goesUp := o.From == FromUser || o.From == FromChild
	return goesUp && o.parent != nil && (o.state.hasError || len(o.children) > 0)
}

// onlyConsents reports whether the instance need not change for the child that asks it.
func (o *operation) onlyConsents() bool { return o.From == FromChild && !o.state.hasError }

func (o *operation) awaitsRelatives() bool {
	return o.checked == nil && (o.asksParent() || len(o.children) > 0)
}

// visit examines the instance, and returns its commit unless the relatives have yet to be asked.
func (o *operation) visit(rec Record) (*Commit, error) {
	progress := workflowhistory.ProgressOf(rec.History)
	now := stateOf(rec, progress)
	if o.id == "" {
		o.id = rec.ID
		o.parent = progress.Start(rec.Inbox).GetExecutionStarted().GetParentInstance()
		o.state = now
	}
	if o.isCommitted(rec, now) {
		return nil, nil
	}
	if now != o.state || o.isOutdated() {
		if o.From == FromOutbox && progress.Ended != nil {
			rec.Report() // The parent has dropped the result if it had failed at that time.
		}
		return nil, Refuse(workflowapi.RefusedNothing, "it has changed during the request, as by another retry")
	}
	if o.Brief && o.state.hasError {
		rec.Replay = briefly(rec.Replay)
	}
	plan, err := o.plan(rec, progress)
	if err != nil {
		return nil, err
	}
	o.children = slices.DeleteFunc(slices.Concat(plan.Failed, plan.Open), Step.isActivity)
	o.compensates = plan.compensates
	if err := o.checkWaitsForCaller(plan.fansOut); err != nil || o.awaitsRelatives() {
		return nil, err
	}
	o.commit = o.commitOf(rec, progress, plan)
	if o.DryRun {
		return nil, nil
	}
	return o.commit, nil
}

// briefly returns a function that fails after maxBriefReplays.
func briefly(run replay.Run) replay.Run {
	count := 0
	return func(past, events []*event) (*protos.WorkflowResponse, error) {
		count++
		if count > maxBriefReplays {
			return nil, status.Errorf(codes.FailedPrecondition, "the decision takes more than %d replays", maxBriefReplays)
		}
		return run(past, events)
	}
}

// isCommitted reports whether the store has applied a write of the request that seemed to fail.
func (o *operation) isCommitted(rec Record, now state) bool {
	if o.commit == nil || o.commit.Reopening != nil {
		return o.commit != nil && now.retries > o.state.retries
	}
	for id, a := range o.commit.Attempts {
		if stored := rec.Attempts[id]; stored.Failed < a.Failed || stored.Failed == a.Failed && stored.Paused() {
			return false
		}
	}
	return true
}

// plan is Decide for an instance in any state.
func (o *operation) plan(rec Record, p workflowhistory.Progress) (Plan, error) {
	switch {
	case p.Terminated != nil && o.From == FromChild:
		return Plan{}, Refuse(workflowapi.RefusedOvertaken, "it was terminated")
	case p.Terminated != nil:
		return Plan{}, Refuse(workflowapi.RefusedNothing, "it was terminated")
	case o.onlyConsents():
	case p.Ended != nil && !o.state.hasError:
		return Plan{}, Refuse(workflowapi.RefusedNothing, "it has completed")
	case p.Stall != nil && !o.state.hasError:
		return Plan{}, Refuse(workflowapi.RefusedNothing, "it is not stalled by an uncaught error")
	default:
		if err := rec.Check(); err != nil {
			return Plan{}, err
		}
	}
	if o.state.hasError {
		rec.final, rec.start = o.final, o.Start
		return Decide(rec.Instance)
	}
	return planRunning(rec.Instance, o.Request), nil
}

// commitOf returns the commit for a plan, or nil, and notes its activities.
func (o *operation) commitOf(rec Record, progress workflowhistory.Progress, p Plan) *Commit {
	c := &Commit{History: p.History, Inbox: p.Inbox, Attempts: make(failures.Attempts)}
	activities := slices.DeleteFunc(slices.Concat(p.Failed, p.Open), Step.isChild)
	slices.SortFunc(activities, func(a, b Step) int { return cmp.Compare(a.Begun.GetEventId(), b.Begun.GetEventId()) })
	for _, s := range activities {
		id := s.Begun.GetEventId()
		attempt := rec.Attempts[id]
		if s.Failure != nil {
			attempt = attempt.Next(s.Failure)
		}
		switch {
		case s.Held:
			o.done.Held = withNames(o.done.Held, s.Name())
			if o.state.hasError {
				c.Attempts[id] = s.hold(attempt)
			}
		case s.Failure != nil || attempt.Paused():
			o.done.Activities = withNames(o.done.Activities, s.Name())
			c.Attempts[id] = attempt.Start()
		case progress.Ended != nil: // The engine sends the open steps of a failed instance by itself.
			o.done.Activities = withNames(o.done.Activities, s.Name())
		}
	}
	if o.state.hasError {
		c.Reopening = o.reopening(rec, UncaughtError(progress), p).Event()
	} else if len(c.Attempts) == 0 {
		return nil
	}
	return c
}

// withNames appends the names that a list lacks.
func withNames(list []string, names ...string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

func (o *operation) reopening(rec Record, fatal *protos.TaskFailureDetails, p Plan) workflowhistory.Reopening {
	short := func(text string) string { return fmt.Sprintf("%.*s", maxRecordedText, text) }
	r := workflowhistory.Reopening{
		Time: rec.Now, ErrorType: short(fatal.GetErrorType()), Error: short(fatal.GetErrorMessage()), Count: len(p.Failed),
		Ahead: p.Ahead, Children: make(map[int32]int64),
	}
	for _, s := range p.Failed[:min(len(p.Failed), maxRecordedSteps)] {
		r.Steps = append(r.Steps, workflowhistory.ReopenedStep{
			ID: s.Begun.GetEventId(), Name: short(s.Name()), Failed: s.Failure.GetTimestamp().AsTime(),
			ErrorType: short(s.Details().GetErrorType()), Error: short(s.Details().GetErrorMessage()),
		})
	}
	for _, s := range o.children {
		// A child that the dry run has not seen is never created again, unless it had been refused.
		if child, exists := o.checked[s.Begun.GetEventId()]; exists || !s.wasNotStarted() {
			r.Children[s.Begun.GetEventId()] = child.Failure
		}
	}
	return r
}
