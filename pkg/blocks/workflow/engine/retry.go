package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// With onFailure, a turn that would fail its instance is not committed, and the instance stalls. Package retry
// continues such an instance, or a failed one, and this file gives it the record, the worker and the commit.

// stallForFailure returns the stall that takes the place of a turn's events, or nil.
func (r *turnRunner) stallForFailure(t *turn, events []*event) *protos.ExecutionStalledEvent {
	end := workflowhistory.ProgressOf(events).Ended.GetExecutionCompleted()
	givesUp := r.givingUp != nil && !r.givingUp.isAbandoned()
	if end.GetWorkflowStatus() != failed || givesUp {
		return nil
	}
	if !r.engine.opts.Failures().Stalls(nameOf(t.started), end.GetFailureDetails(), t.request.GetPastEvents(), events) {
		return nil
	}
	return failures.Stall(end.GetFailureDetails())
}

// giveUpFor lets turns fail the instance for as long as a request waits. nil ends that.
func (r *turnRunner) giveUpFor(waiting *request) { r.givingUp = waiting }

// uncaughtError returns the error that has stalled the instance, or nil.
func (d *mutableState) uncaughtError() *protos.TaskFailureDetails {
	return workflowhistory.FailureOf(d.index.Stall.GetExecutionStalled())
}

// errRetryNeedsWorker stands for ErrNoWorker between sidecars. Its code is one that no other failure of the call has.
var errRetryNeedsWorker = refuse(codes.OutOfRange, "%v", ErrNoWorker)

// replayTimeout limits one replay for a retry, during which the instance serves no other request.
const replayTimeout = 30 * time.Second

// GiveUp lets an instance fail that an uncaught error has stalled, as workflowapi.ActionRequest.GiveUp describes.
func (e *Engine) GiveUp(ctx context.Context, id string) (workflowapi.Retried, error) {
	res, err := e.callRetry(ctx, address{id: id}, methodGiveUp, wrapperspb.Bool(true))
	return res.Retried, err
}

// Retry does what workflowapi.Retry describes. A refusal is part of its result, and no error. The error of a brief dry
// run has the code FailedPrecondition if the result cannot be told at the moment, or only with many replays.
func (e *Engine) Retry(ctx context.Context, id string, req retry.Request) (workflowapi.Retried, error) {
	res, err := retryOwner{e: e}.Call(ctx, "", id, req)
	if res.Refused == workflowapi.RefusedParent && !req.Alone {
		// The child's own children may refuse too, so only a dry run can promise that.
		forced, err := retryOwner{e: e}.Call(ctx, "", id, retry.Request{DryRun: true, Brief: req.Brief, Force: true, Alone: true})
		isAdvisable := forced.Failure == 0 || forced.NeedsForce
		res.NeedsForce = err == nil && forced.Refused == "" && isAdvisable
	}
	if res.NeedsForce {
		res.Message += "; --force with the child's ID continues it without its parent"
	}
	if res.Refused != "" {
		res.Message = fmt.Sprintf("the workflow instance %s cannot be retried, because %s", id, res.Message)
	}
	return res.Retried, err
}

func (e *Engine) callRetry(ctx context.Context, to address, method string, body proto.Message) (res retry.Response, err error) {
	var encoded wrapperspb.BytesValue
	err = e.call(ctx, to, method, body, &encoded)
	if status.Code(err) == status.Code(errRetryNeedsWorker) {
		return res, ErrNoWorker
	}
	if err == nil {
		err = json.Unmarshal(encoded.GetValue(), &res)
	}
	return res, err
}

func asJSON(value any, err error) (proto.Message, error) {
	if errors.Is(err, workers.ErrNoWorker) || errors.Is(err, ErrNoWorker) {
		return nil, errRetryNeedsWorker
	}
	encoded, invalid := json.Marshal(value)
	return wrapperspb.Bytes(encoded), cmp.Or(err, invalid)
}

// serveReopen serves methodReopen.
func (e *Engine) serveReopen(ctx context.Context, id string, expected expectation, encoded []byte) (proto.Message, error) {
	o := retryOwner{e: e, id: id, expected: expected}
	if err := json.Unmarshal(encoded, &o.req); err != nil {
		return nil, refuse(codes.InvalidArgument, "the body of %s is invalid: %v", methodReopen, err)
	}
	return asJSON(retry.Run(ctx, o, o.req))
}

// retryOwner implements retry.Owner for one request.
type retryOwner struct {
	e        *Engine
	id       string
	expected expectation
	req      retry.Request
}

func (o retryOwner) Call(ctx context.Context, appID, id string, req retry.Request) (retry.Response, error) {
	req.Caller = o.id
	body, err := asJSON(req, nil)
	if err != nil {
		return retry.Response{}, err
	}
	return o.e.callRetry(ctx, address{appID: appID, id: id, expectation: expectation{nested: req.From != retry.FromUser}}, methodReopen, body)
}

func (o retryOwner) Visit(ctx context.Context, visit func(retry.Record) (*retry.Commit, error)) (string, error) {
	var after string
	var outcome error // As the result of do, it would count as a failure of the store.
	err := o.e.submit(ctx, o.id, &request{source: o.expected.source(), do: func(in *instance) (err error) {
		d := in.data
		if !d.exists() || !o.req.IsFor(d.rec.History, d.start, o.e.opts.AppID, o.expected.caller) {
			return errNotFound(in.id)
		}
		if err := in.awaitRest(); err != nil {
			return err
		}
		rec := retry.Record{ID: in.id, Check: func() error { return in.checkRetry(o.expected.caller) }, Report: in.outbox.reportToParent}
		rec.Instance = retry.Instance{History: d.rec.History, Inbox: d.waiting(), Attempts: d.attempts, Now: o.e.opts.Clock.Now(), Replay: in.replayer(ctx)}
		if d.index.Ended != nil {
			rec.Inbox = slices.DeleteFunc(rec.Inbox, isSuspendOrResume) // See raised.Suspension.
		}
		var c *retry.Commit
		if c, outcome = visit(rec); c != nil {
			err = in.commitRetry(c)
		}
		after = d.statusName()
		return err
	}})
	if err != nil {
		return "", err
	}
	return after, outcome
}

func (d *mutableState) statusName() string {
	return strings.TrimPrefix(d.status().String(), "ORCHESTRATION_STATUS_")
}

// awaitRest parks a retry while the instance may change by itself, or while its relatives lack some of its messages.
func (in *instance) awaitRest() error {
	d := in.data
	hasError := retry.UncaughtError(d.index.Progress) != nil
	if d.terminating && d.index.Ended == nil || d.index.Ended != nil && len(d.unsaved) > 0 || hasError && in.turns.current != nil {
		return errParked
	}
	var pending error
	for key := range in.outbox.messages {
		matters := hasError && key.kind != workPublish || in.outbox.continuesChild(key)
		if !matters {
			continue
		}
		if why := in.lastError(key); why != "" {
			return refuse(codes.FailedPrecondition, "the workflow instance %s must first reach another instance or its queue: try again later: %s", in.id, why)
		}
		pending = errParked
	}
	return pending
}

// checkRetry implements retry.Record.Check.
func (in *instance) checkRetry(caller string) error {
	d := in.data
	switch err := in.engine.authorize(caller, resource.WorkflowRerun, nameOf(d.start)); {
	case err != nil:
		return retry.Refuse(workflowapi.RefusedParent, "%v", err)
	case in.state() == stateSuspended:
		return retry.Refuse(workflowapi.RefusedNothing, "it is suspended: first run `%s`", explain.Command("resume", in.id))
	case d.index.Ended == nil:
		return nil
	}
	earlier, err := in.engine.RerunOf(in.ctx, summaryOf(d.rec, d.index.Progress))
	return cmp.Or(err, checkEnd(d.rec, earlier))
}

// replayer returns a retry.Instance.Replay that ends with ctx, or when the instance moves.
func (in *instance) replayer(ctx context.Context) func(past, events []*event) (*protos.WorkflowResponse, error) {
	return func(past, events []*event) (*protos.WorkflowResponse, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(in.ctx, cancel)()
		return in.engine.replayer(ctx, in.data.rec)(past, events)
	}
}

// replayer returns a retry.Instance.Replay whose requests have the IDs of a record's real turns.
func (e *Engine) replayer(ctx context.Context, rec *record.Instance) func(past, events []*event) (*protos.WorkflowResponse, error) {
	return func(past, events []*event) (*protos.WorkflowResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, replayTimeout)
		defer cancel()
		req := &protos.WorkflowRequest{InstanceId: rec.ID, PastEvents: past, NewEvents: events, PropagatedHistory: rec.Propagated}
		start := firstStart(rec.History, rec.Inbox)
		if !rec.BegunByDapr() {
			req.ExecutionId = start.GetExecutionStarted().GetWorkflowInstance().GetExecutionId()
		}
		return e.opts.Replay(ctx, req)
	}
}

func (in *instance) commitRetry(r *retry.Commit) error {
	d := in.data
	c := change{sent: r.Attempts}
	if r.Reopening != nil {
		c.Change = record.Change{Past: r.History, History: []*event{r.Reopening}, Inbox: r.Inbox}
		c.taken = d.countWaiting()
	}
	if d.index.Ended == nil {
		return in.committer.commit(c)
	}
	// A result that returns to the inbox needs its attestation, which a history that was signed by an import lacks.
	next := &record.Instance{ID: in.id, History: r.History, Inbox: r.Inbox, ExternalCertificates: d.rec.ExternalCertificates}
	if why := verifyInbox(in.engine.opts.Signer, next); why != nil {
		return errUnverified(in.id, why)
	}
	if err := in.outbox.flushLifecycle(); err != nil {
		return err
	}
	if parentOf(d.start) == nil {
		c.Ticket = in.rerunTicket(d.start)
	}
	// The dispatcher would drop an activity that still runs, unless it is sent again.
	in.outbox.forgetSent()
	return in.committer.commit(c)
}

// findAwaited returns the IDs of the held activities for which the code waits after a turn. Any goroutine may call it.
func (e *Engine) findAwaited(ctx context.Context, req *protos.WorkflowRequest, attempts failures.Attempts) ([]int32, error) {
	return retry.Awaited(retry.Instance{
		History: req.GetPastEvents(), Inbox: req.GetNewEvents()[1:], Attempts: attempts, Now: e.opts.Clock.Now(), Replay: e.replayOf(ctx, req),
	})
}

// serveGiveUp serves methodGiveUp.
func (e *Engine) serveGiveUp(ctx context.Context, id string) (proto.Message, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // After an error too, the request must stop counting for giveUpFor.
	var done workflowapi.Retried
	var hasTurn bool
	r := &request{source: fromClient}
	r.do = func(in *instance) error {
		d := in.data
		done.Status = d.statusName()
		switch {
		case !d.exists():
			return errNotFound(in.id)
		case d.terminating && d.index.Ended == nil:
			return errParked
		case in.state() == stateSuspended:
			return refuse(codes.FailedPrecondition, "the workflow instance %s is suspended: first run `%s`", in.id, explain.Command("resume", in.id))
		case hasTurn:
			return in.awaitLastTurn()
		case d.uncaughtError() == nil:
			return refuse(codes.FailedPrecondition, "the workflow instance %s is not stalled by an uncaught error: `%s` shows its state", in.id, explain.Command("explain", in.id))
		}
		hasTurn = true
		in.turns.abort()
		in.turns.giveUpFor(r)
		in.turns.lookForWorker()
		in.turns.allowStallRetry()
		return errParked
	}
	if err := e.submit(ctx, id, r); err != nil {
		return nil, err
	}
	return asJSON(done, nil)
}

// awaitLastTurn responds to a request that gives up, once its turn is over.
func (in *instance) awaitLastTurn() error {
	d := in.data
	if d.index.Stall != nil && in.state() != stateStalled {
		return errParked
	}
	in.turns.giveUpFor(nil)
	switch {
	case d.index.Stall == nil:
		return nil
	case in.turns.wait.reason == forWorker:
		return errRetryNeedsWorker
	}
	return in.errStalled()
}
