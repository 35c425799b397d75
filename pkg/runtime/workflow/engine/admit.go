package engine

import (
	"context"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/internal/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

const (
	// An event is committed with its turn. If a worker takes longer than this, the event is written to the inbox, so
	// that its caller gets an answer. Nobody is in a hurry to hear that a result has arrived.
	callerSaveDelay, resultSaveDelay = 250 * time.Millisecond, 5 * time.Second
	// maxWaiting limits the events that wait for a turn, if another one is raised.
	maxWaiting = 10_000
)

// queue makes an event wait for a turn.
func (in *instance) queue(r *request, e *event, saveDelay time.Duration) error {
	since := time.Now()
	if t := in.turns.current; t != nil {
		since = t.began
	}
	r.event, r.saveBy = e, since.Add(saveDelay)
	in.data.enqueue(r)
	return errQueued
}

// serveAddEvent returns when an event is committed, or known to be of no use.
func (e *Engine) serveAddEvent(ctx context.Context, id string, expected expectation, added *event) error {
	if added.GetTimestamp() == nil {
		added.Timestamp = timestamppb.New(e.uniqueTimestamp())
	}
	r := &request{caller: expected.caller}
	_, isSignal := signalOf(added)
	switch kind, _, isResult := dedup.Of(added); {
	case isResult && kind != dedup.KindTimer:
		r.do = func(in *instance) error { return in.admitResult(r, expected.execution, added) }
	case isSignal || added.GetExecutionTerminated() != nil:
		r.do = func(in *instance) error { return in.admitSignal(r, expected, added) }
	default:
		return refuse(codes.InvalidArgument, "an event of the type %T cannot be added to a workflow", added.GetEventType())
	}
	return e.submit(ctx, id, r)
}

// admitResult queues the result of an activity or a child, unless its step is over. execution may be empty.
func (in *instance) admitResult(r *request, execution string, result *event) error {
	d := in.data
	kind, id, _ := dedup.Of(result)
	if execution == "" {
		execution = executionOf(d.start)
	}
	r.execution = execution
	awaited := execution == executionOf(d.index.Started) && d.index.steps.Awaits(kind, id)
	if awaited && d.index.Ended == nil {
		if err := in.verifyResult(r, result); err != nil {
			return err
		}
	}
	if _, known := d.index.steps.Get(id); r.tries == 0 && (!known || execution != executionOf(d.index.Started)) {
		if err := in.engine.checkCurrent(in.ctx, d.rec); err != nil {
			return err
		}
	}
	if !awaited || d.index.Ended != nil {
		in.outbox.forgetActivity(execution, id)
		return nil
	}
	return in.queue(r, result, resultSaveDelay)
}

// admitSignal queues an event that is raised, or one that suspends, resumes or terminates.
func (in *instance) admitSignal(r *request, expected expectation, e *event) error {
	d := in.data
	s, _ := signalOf(e)
	_, mismatch := workflowhistory.MismatchOf(d.index.Stall.GetExecutionStalled())
	repeats := func(other *event) bool {
		return other.GetTimestamp().GetNanos() == e.GetTimestamp().GetNanos() && proto.Equal(other, e)
	}
	if !d.exists() || !expected.matches(d.start) {
		return errNotFound(in.id)
	}
	if err := in.engine.authorize(r.caller, operationOf(e), d.start); err != nil {
		return err
	}
	switch {
	case d.index.Ended != nil || d.index.signals[s] || slices.ContainsFunc(d.rec.Inbox, repeats):
		return nil
	case slices.ContainsFunc(d.unsaved, func(other *request) bool { return repeats(other.event) }):
		return errParked
	case d.index.Stall == nil || d.suspended || expected.force || expected.parent != "" || r.event != nil: // nothing refuses a parent, nor a second try
	case mismatch: // a sender cannot know of a bad deployment, and may not try again
	case e.GetExecutionTerminated() != nil && d.index.Stall.GetExecutionStalled().GetReason() == protos.StalledReason_PAYLOAD_SIZE_EXCEEDED: // Dapr refuses only where a deployment would help
	case in.state() != stateStalled: // the next turn decides
		return errParked
	default:
		return in.errStalled()
	}
	if e.GetEventRaised() != nil && d.countWaiting() >= maxWaiting {
		return refuse(codes.ResourceExhausted, "%d events wait for the workflow instance %s already: raise fewer, or find out why it is slow or suspended", maxWaiting, in.id)
	}
	return in.queue(r, e, callerSaveDelay)
}

func (in *instance) errStalled() error {
	return refuse(codes.FailedPrecondition, "workflow is stalled: remove the cause, or end it with `dapr workflow terminate %s`: %s", in.id, in.data.index.Stall.GetExecutionStalled().GetDescription())
}

// serveCreate returns when an instance is committed. The answer has its status. unique keeps an instance that has ended.
func (e *Engine) serveCreate(ctx context.Context, id, caller string, req *protos.CreateWorkflowInstanceRequest, unique bool) (proto.Message, error) {
	if err := e.authorizeStart(caller, req); err != nil {
		return nil, err
	}
	start := req.GetStartEvent()
	started := start.GetExecutionStarted()
	if started.GetName() == "" {
		return nil, refuse(codes.InvalidArgument, "the workflow instance %s has no workflow's name", id)
	}
	if at := started.GetScheduledStartTimestamp(); at != nil && at.CheckValid() != nil {
		return nil, refuse(codes.InvalidArgument, "the start time of the workflow instance %s is not between the years 1 and 9999", id)
	}
	if start.GetTimestamp() == nil {
		start.Timestamp = timestamppb.New(e.opts.Clock.Now())
	}
	if started.GetWorkflowInstance().GetInstanceId() != id || executionOf(start) == "" {
		started.WorkflowInstance = newExecution(id)
	}
	r := &request{caller: caller}
	r.do = func(in *instance) error { return in.admitStart(r, start, req.GetPropagatedHistory(), unique) }
	if err := e.submit(ctx, id, r); err != nil {
		return nil, err
	}
	return &protos.WorkflowState{WorkflowStatus: r.status}, nil
}

func (in *instance) admitStart(r *request, start *event, received *protos.PropagatedHistory, unique bool) error {
	d := in.data
	switch {
	case !d.exists() && received == nil:
		return in.queue(r, start, callerSaveDelay)
	case !d.exists():
	case sameCreation(d.start, start) && !d.rec.Exists():
		return errParked
	case sameCreation(d.start, start):
		r.status = d.status()
		if d.index.Ended != nil && start.GetExecutionStarted().GetParentInstance() != nil { // the parent has missed the result
			in.outbox.reportToParent()
		}
		return nil
	case d.index.Ended == nil:
		return refuse(codes.AlreadyExists, "an active workflow with ID '%s' already exists", in.id)
	case unique:
		return refuse(codes.AlreadyExists, "a workflow with ID '%s' already exists: it has ended, but the request asks for a unique ID; use another one, or purge it", in.id)
	default:
		if err := in.authorizeReuse(r.caller, start); err != nil {
			return err
		}
		if err := in.awaitOutbox(); err != nil {
			return err
		}
	}
	r.status, d.startDue = pending, false
	return in.committer.commit(change{Change: record.Change{Reset: true, Inbox: []*event{start}, Propagated: received}, taken: len(d.rec.Inbox)})
}

// sameCreation reports whether a start event repeats the one that has created an instance.
func sameCreation(known, start *event) bool {
	a, b := known.GetExecutionStarted().GetParentInstance(), start.GetExecutionStarted().GetParentInstance()
	if a == nil || b == nil {
		return executionOf(known) == executionOf(start)
	}
	x, y := a.GetWorkflowInstance(), b.GetWorkflowInstance()
	sameExecution := x.GetExecutionId().GetValue() == y.GetExecutionId().GetValue()
	if x.GetExecutionId() == nil && !sameExecution { // an older Dapr has created it, perhaps for an earlier execution of the parent
		sameExecution = !known.GetTimestamp().AsTime().Before(start.GetTimestamp().AsTime())
	}
	return sameExecution && a.GetTaskScheduledId() == b.GetTaskScheduledId() && (a.AppID == nil || a.GetAppID() == b.GetAppID()) &&
		x.GetInstanceId() == y.GetInstanceId()
}
