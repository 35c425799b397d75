package engine

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/failures"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// With onFailure, a turn that would fail its instance is not committed, and the instance stalls. The failures of that turn's
// activities are then still in the inbox, where a retry can discard them.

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

// Retry does what workflowapi.Retry describes. The error has the code Aborted if the workflow's code still fails, and
// FailedPrecondition if there is nothing to retry.
func (e *Engine) Retry(ctx context.Context, id string, giveUp bool) (done workflowapi.Retried, err error) {
	var encoded wrapperspb.BytesValue
	err = e.call(ctx, address{id: id}, methodRetry, wrapperspb.Bool(giveUp), &encoded)
	if status.Code(err) == status.Code(errRetryNeedsWorker) {
		return done, ErrNoWorker
	}
	if status.Code(err) == codes.Unimplemented {
		return done, status.Errorf(codes.FailedPrecondition, "the sidecar that owns the workflow instance %s is too old to retry it: upgrade all replicas", id)
	}
	if err == nil {
		err = json.Unmarshal(encoded.GetValue(), &done)
	}
	return done, err
}

// retry is a request of methodRetry.
type retry struct {
	request
	giveUp bool
	// hasTurn says that the request has asked for a turn.
	hasTurn bool
	// sent has the attempts that the request has tried to commit.
	sent failures.Attempts
	done workflowapi.Retried
}

// serveRetry serves methodRetry.
func (e *Engine) serveRetry(ctx context.Context, id string, giveUp bool) (proto.Message, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // After an error too, the request must stop counting for giveUpFor.
	r := &retry{request: request{source: fromClient}, giveUp: giveUp}
	r.do = func(in *instance) error {
		err := in.admitRetry(r)
		r.done.Status = strings.TrimPrefix(in.data.status().String(), "ORCHESTRATION_STATUS_")
		return err
	}
	if err := e.submit(ctx, id, &r.request); err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(r.done)
	return wrapperspb.Bytes(encoded), err
}

func (in *instance) admitRetry(r *retry) error {
	d := in.data
	switch {
	case !d.exists():
		return errNotFound(in.id)
	case r.isCommitted(d):
		return nil
	case d.terminating && d.index.Ended == nil:
		return errParked
	case in.state() == stateSuspended:
		return refuse(codes.FailedPrecondition, "the workflow instance %s is suspended: first run `%s`", in.id, explain.Command("resume", in.id))
	case r.hasTurn:
		return in.awaitRetriedTurn(r)
	case d.uncaughtError() != nil:
		return in.retryStalled(r)
	case !r.giveUp && !d.attempts.FirstDue().IsZero():
		return in.commitRetry(r, change{sent: d.attempts.EndPauses(anyTime)})
	case d.status() == failed:
		return refuse(codes.FailedPrecondition, "the workflow instance %s has already failed: run `%s --from-failure`", in.id, explain.Command("rerun", in.id))
	}
	return refuse(codes.FailedPrecondition, "the workflow instance %s is not stalled by an uncaught error: `%s` shows its state", in.id, explain.Command("explain", in.id))
}

func anyTime(time.Time) bool { return true }

// isCommitted reports whether the store has applied a write of the request that seemed to fail.
func (r *retry) isCommitted(d *mutableState) bool {
	for id, a := range r.sent {
		if stored := d.attempts[id]; stored.Failed < a.Failed || stored.Paused() {
			return false
		}
	}
	return len(r.sent) > 0
}

// retryStalled discards the failures of activities that wait, and sends those activities again. If there are none, or the
// request gives up, it asks for another turn.
func (in *instance) retryStalled(r *retry) error {
	d := in.data
	in.turns.abort()
	waiting := d.waiting()
	sent := make(failures.Attempts)
	for _, e := range d.index.newEvents(waiting) {
		if task := e.GetTaskFailed(); task != nil {
			next := d.attempts[task.GetTaskScheduledId()].Next(e)
			next.Exempt = next.Failed
			sent[task.GetTaskScheduledId()] = next
		}
	}
	if r.giveUp {
		in.turns.giveUpFor(&r.request)
	}
	if r.giveUp || len(sent) == 0 {
		r.hasTurn = true
		in.turns.lookForWorker()
		in.turns.allowStallRetry()
		return errParked
	}
	c := change{taken: len(waiting), sent: d.attempts.EndPauses(anyTime)}
	maps.Copy(c.sent, sent)
	// An instance is stalled while the stall is its last event, so an empty turn follows.
	c.History = []*event{turnStartedEvent(in.engine.opts.Clock.Now())}
	c.Inbox = slices.DeleteFunc(waiting, func(e *event) bool { return e.GetTaskFailed() != nil })
	return in.commitRetry(r, c)
}

func (in *instance) commitRetry(r *retry, c change) error {
	r.sent = c.sent
	for _, id := range slices.Sorted(maps.Keys(c.sent)) {
		r.done.Activities = appendNew(r.done.Activities, []string{in.data.activityName(id)})
	}
	return in.committer.commit(c)
}

// awaitRetriedTurn responds to a retry once its turn is over.
func (in *instance) awaitRetriedTurn(r *retry) error {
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
	case d.uncaughtError() == nil || r.giveUp:
		return in.errStalled()
	}
	return refuse(codes.Aborted, "the workflow instance %s still fails with %q: %s",
		in.id, workflowhistory.FailureText(d.uncaughtError()), explain.FailureRemedy(in.id, d.rec.History, d.rec.Inbox))
}
