package engine

import (
	"context"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/propagation"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/workers"
)

// maxRestarts is how often an instance continues as new before that is committed.
const maxRestarts = 20

// turn is a question to a worker. Its request does not change once it is asked.
type turn struct {
	ctx    context.Context //nolint:containedctx // of the call of the worker
	cancel context.CancelFunc
	began  time.Time
	// taken is how many of the waiting events it has.
	taken   int
	request *protos.WorkflowRequest
	// past follows the request's past events, and started is its ExecutionStarted.
	past    *historyIndex
	started *event
	// continued has the starts of the executions that have continued as new in this turn.
	continued []*event

	asked, answered bool
	answer          *protos.WorkflowResponse
	err             error
	// detached says that the detached workflows of the answer have been sent.
	detached bool
}

// wantsTurn reports whether events wait for a worker.
func (in *instance) wantsTurn() bool {
	if in.start == nil || in.index.Ended != nil || in.suspended {
		return false
	}
	return in.index.Stall != nil || len(in.rec.Inbox)+len(in.unsaved) > 0 && !in.startsLater(in.start)
}

// runnable reports whether the instance is to have a turn.
func (in *instance) runnable() bool {
	return in.wantsTurn() && (in.index.Stall == nil || in.retryStalled)
}

// startsLater reports whether an execution waits for its start time.
func (in *instance) startsLater(started *event) bool {
	at := started.GetExecutionStarted().GetScheduledStartTimestamp()
	return at != nil && !in.due && started != in.index.Started && at.AsTime().After(in.e.o.Clock.Now())
}

// proceed takes the waiting events further: into the history, to a worker, or into the inbox.
func (in *instance) proceed() error {
	if active := in.start != nil && in.index.Ended == nil; active && in.terminating {
		return in.terminate()
	} else if active && in.suspended {
		if err := in.hold(); err != nil {
			return err
		}
	}
	now := time.Now()
	if in.turn == nil && in.runnable() && !now.Before(in.turnAfter) {
		waiting := in.waiting()
		news := in.index.newEvents(waiting)
		if len(news) == 0 && in.index.Stall == nil {
			return in.commit(change{taken: len(waiting)})
		}
		t := &turn{began: now, taken: len(waiting), past: in.index, started: in.start}
		t.ctx, t.cancel = context.WithCancel(in.ctx)
		in.turn, in.turnAfter, in.tried = t, time.Time{}, attempt{in.e.o.Workers.Changes(), now}
		in.pose(t, in.rec.History, news, in.rec.Propagated)
	}
	if len(in.unsaved) > 0 && (in.turn == nil || !now.Before(in.saveBy)) {
		return in.commit(change{keep: true})
	}
	return nil
}

// pose gives a turn its request.
func (in *instance) pose(t *turn, past, news []*event, received *protos.PropagatedHistory) {
	t.asked, t.answered, t.detached = false, false, false
	t.request = &protos.WorkflowRequest{
		InstanceId: in.id, PropagatedHistory: received, PastEvents: past, NewEvents: slices.Concat([]*event{turnStarted(in.e.o.Clock.Now())}, news),
	}
	// The .NET SDK derives GUIDs from the execution's id if it gets one. Dapr sends none.
	if !in.rec.BegunByDapr() || len(t.continued) > 0 {
		t.request.ExecutionId = t.started.GetExecutionStarted().GetWorkflowInstance().GetExecutionId()
	}
}

// ask waits for a worker's answer. It reports whether the caller must go on as the instance's goroutine.
func (in *instance) ask(t *turn) bool {
	answer, err := in.e.o.Workers.RunWorkflow(t.ctx, t.request)
	in.e.mu.Lock()
	defer in.e.mu.Unlock()
	in.notes = append(in.notes, func() { t.answered, t.answer, t.err = true, answer, err })
	return in.attend()
}

func (in *instance) dropTurn() {
	if in.turn != nil {
		in.turn.cancel()
		in.turn = nil
	}
}

// conclude acts on the worker's answer, if there is one.
func (in *instance) conclude() error {
	t, o := in.turn, &in.e.o
	if t == nil || !t.answered {
		return nil
	}
	var v verdict
	if permanent.FromWorker(t.err) {
		v.stall = tooLarge(t.err)
	} else if t.err != nil {
		in.dropTurn()
		in.turnAfter = time.Now().Add(in.pauses.Next())
		in.troubled(ownWork, t.err)
		return nil //nolint:nilerr // the turn is tried again
	} else {
		v = decide(question{
			appID: o.AppID, namespace: o.Namespace, id: in.id, past: t.past, events: t.request.GetNewEvents(), started: t.started,
			trace: o.Observer.TraceContext(t.started), now: o.Clock.Now(),
		}, t.answer)
	}
	if v.stall == nil && !t.detached {
		if v.stall = in.checkActivities(t, v.events); v.stall == nil && in.detach(t, v) {
			return nil
		}
	}
	if v.restart != nil {
		return in.restart(t, v.restart)
	}
	in.dropTurn()
	if v.stall != nil {
		return in.stall(v.stall)
	}
	// Each turn replays the code that sets the custom status, so an answer without one clears it.
	return in.commitTurn(t, record.Change{History: v.events, CustomStatus: wrapperspb.String(t.answer.GetCustomStatus().GetValue())}, t.request.GetPropagatedHistory())
}

// restart asks the worker about the next generation. So only the last of several quick ones is written.
func (in *instance) restart(t *turn, events []*event) error {
	req := t.request
	received := req.GetPropagatedHistory()
	if received != nil {
		var err error
		if received, err = propagation.Carry(in.e.o.AppID, in.id, slices.Concat(req.GetPastEvents(), req.GetNewEvents()), received); err != nil {
			return err
		}
		if err := in.e.o.Signer.SignPropagated(received); err != nil {
			return err
		}
	}
	if err := in.e.o.Signer.KeepFirstInput(t.started.GetExecutionStarted(), events[0].GetExecutionStarted()); err != nil {
		return err
	}
	t.continued, t.started, t.past = append(t.continued, t.started), events[0], newHistoryIndex(nil)
	if len(t.continued) < maxRestarts {
		in.pose(t, nil, events, received)
		return nil
	}
	in.dropTurn()
	return in.commitTurn(t, record.Change{Inbox: events}, received)
}

func (in *instance) commitTurn(t *turn, c record.Change, received *protos.PropagatedHistory) error {
	if len(t.continued) > 0 {
		c.Reset, c.Generation, c.Propagated = true, max(in.rec.Generation, 1)+1, received
	}
	err := in.commit(change{Change: c, taken: t.taken})
	if permanent.FromStore(err) && len(in.unsaved) == 0 {
		return in.giveUpTurn(err)
	}
	if err != nil {
		return err
	}
	in.resolved(ownWork)
	for _, started := range t.continued {
		in.e.o.Observer.Ended(started, continued, nil, in.e.o.Clock.Now())
	}
	return nil
}

// checkActivities returns a stall if a new activity is too large for a worker.
func (in *instance) checkActivities(t *turn, events []*event) *protos.ExecutionStalledEvent {
	limit, req := in.e.o.Workers.MaxPayload(), t.request
	size := t.past.bytes
	for _, e := range events {
		own := proto.Size(e)
		size += own
		task := e.GetTaskScheduled()
		if task == nil {
			continue
		}
		if propagation.Wanted(e) {
			own += size
			if task.GetHistoryPropagationScope() == protos.HistoryPropagationScope_HISTORY_PROPAGATION_SCOPE_LINEAGE {
				own += proto.Size(req.GetPropagatedHistory())
			}
		}
		in.e.o.Observer.ActivityPayload(t.started.GetExecutionStarted().GetName(), task.GetName(), own)
		if own > limit {
			return tooLarge(&workers.TooLargeError{What: "the activity " + task.GetName(), Size: own, Limit: limit})
		}
	}
	return nil
}

// stall records why the waiting events cannot be handled. They stay in the inbox.
func (in *instance) stall(why *protos.ExecutionStalledEvent) error {
	in.retryStalled = false
	c := change{keep: true}
	// The size in a description grows with the event that records it.
	if last := in.index.Stall.GetExecutionStalled(); last == nil || last.GetReason() != why.GetReason() ||
		why.GetReason() != protos.StalledReason_PAYLOAD_SIZE_EXCEEDED && last.GetDescription() != why.GetDescription() {
		in.e.o.Log.Warn("a workflow instance is stalled, and goes on when the cause is removed", "instance", in.id, "reason", why.GetDescription())
		e := eventAt(in.e.o.Clock.Now())
		e.EventType = &protos.HistoryEvent_ExecutionStalled{ExecutionStalled: why}
		c.History = []*event{e}
	} else if len(in.unsaved) == 0 {
		return in.arm()
	}
	return in.commit(c)
}

// terminate ends the instance. It asks no worker, so it also ends one whose code hangs.
func (in *instance) terminate() error {
	in.dropTurn()
	now, waiting := in.e.o.Clock.Now(), in.waiting()
	news := in.index.newEvents(waiting)
	news = news[:slices.IndexFunc(news, func(e *event) bool { return e.GetExecutionTerminated() != nil })+1]
	end := ending(in.index.steps.NextID(), terminated, news[len(news)-1].GetExecutionTerminated().GetInput(), nil, now)
	c := change{Change: record.Change{History: slices.Concat([]*event{turnStarted(now)}, news, []*event{end})}, taken: len(waiting)}
	err := in.commit(c)
	if !permanent.FromStore(err) || len(in.unsaved) > 0 {
		return err
	}
	// The inbox has a payload that the store no longer takes.
	stop := eventAt(now)
	stop.EventType = &protos.HistoryEvent_ExecutionTerminated{
		ExecutionTerminated: &protos.ExecutionTerminatedEvent{Recurse: news[len(news)-1].GetExecutionTerminated().GetRecurse()},
	}
	c.History = []*event{turnStarted(now)}
	if in.index.Started == nil {
		start := proto.CloneOf(in.start)
		start.GetExecutionStarted().Input = nil
		c.History = append(c.History, start)
	}
	c.History = append(c.History, stop, ending(in.index.steps.NextID(), terminated, nil, nil, now))
	return in.commit(c)
}
