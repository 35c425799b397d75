package engine

import (
	"context"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/propagation"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/signing"
)

// maxSending limits the calls that one instance makes of others at once.
const maxSending = 64

// workKind says what is done for a step.
type workKind uint8

const (
	workOwn workKind = iota // no step: the instance's own turns and writes
	workRunActivity
	workCreateChild
	workRaiseEvent
	workTerminateChild
	workReportToParent
)

// workKey names something that a commit has asked for.
type workKey struct {
	execution string
	id        int32
	kind      workKind
}

var ownWork = workKey{}

func reportKey(started *event) workKey { return workKey{executionOf(started), -1, workReportToParent} }

// message is a call of another instance, which is repeated until it is answered.
type message struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// outbox sends what committed events ask for: activities, children, events, and the result for a parent. It is not
// stored, because sendUnfinished fills it again from the history. So everything is sent at least once.
type outbox struct {
	*scope
	data     *mutableState
	mailbox  *mailbox
	troubles *troubleLog

	// messages are on their way to other instances, and activities wait for their results.
	messages   map[workKey]*message
	activities map[workKey]struct{}
	slots      chan struct{} // limits the calls of messages
	// caughtUp says that all that the loaded history asks for has been sent from here.
	caughtUp bool
}

// busy reports whether something has been sent and has no answer.
func (o *outbox) busy() bool { return len(o.messages)+len(o.activities) > 0 }

// sendMessage makes a call in the background, unless that runs already. after may be nil, or a message that must end first.
func (o *outbox) sendMessage(key workKey, after *message, call func(ctx context.Context) error) {
	if o.messages[key] != nil {
		return
	}
	if o.slots == nil {
		o.slots = make(chan struct{}, maxSending)
	}
	ctx, cancel := context.WithCancel(o.ctx)
	m, slots := &message{cancel: cancel, done: make(chan struct{})}, o.slots
	o.messages[key] = m
	o.engine.goroutines.Go(func() {
		defer cancel()
		if after != nil {
			<-after.done
		}
		for retryDelays := newBackoff(); ; {
			slots <- struct{}{}
			err := ctx.Err()
			if err == nil {
				err = call(ctx)
			}
			<-slots
			if err == nil || ctx.Err() != nil {
				break
			}
			if permanent.FromInstance(err) {
				o.engine.opts.Log.Warn("another instance has refused a message of a workflow", "instance", o.id, "error", err)
				break
			}
			o.troubles.add(key, err)
			o.mailbox.post(nil)       // a purge may wait for this call
			_ = retryDelays.Wait(ctx) // the loop checks ctx
		}
		close(m.done)
		o.troubles.resolve(key)
		o.mailbox.post(func() {
			if o.messages[key] == m {
				delete(o.messages, key)
			}
		})
	})
}

// cancel gives up a message. It returns that, or nil.
func (o *outbox) cancel(key workKey) *message {
	m := o.messages[key]
	if m != nil {
		m.cancel()
		delete(o.messages, key)
	}
	return m
}

// forgetActivity follows a result that is committed, or of no use.
func (o *outbox) forgetActivity(execution string, id int32) {
	delete(o.activities, workKey{execution, id, workRunActivity})
}

// forgetLostActivities forgets all activities if none of them runs, because their results were given up. It reports
// whether it has done so.
func (o *outbox) forgetLostActivities() bool {
	lost := len(o.activities) > 0 && len(o.engine.opts.Activities.Unfinished(o.id)) == 0
	if lost {
		clear(o.activities)
	}
	return lost
}

// reset gives up all work of an instance that is purged.
func (o *outbox) reset() {
	for key := range o.messages {
		o.cancel(key)
	}
	if o.data.index.Ended == nil { // those that it has not awaited go on after a regular end
		o.engine.opts.Activities.Cancel(o.id)
	}
	clear(o.activities)
	o.caughtUp = false
}

// sendUnfinished sends all that the history shows as unfinished, except timers.
func (o *outbox) sendUnfinished() {
	d := o.data
	if d.index.Terminated == nil && !d.failedAsTampered() {
		arrived := make(map[int32]bool)
		for _, e := range d.waiting() {
			if _, id, ok := dedup.Of(e); ok {
				arrived[id] = true
			}
		}
		for _, i := range d.index.steps.Open() {
			if !arrived[d.rec.History[i].GetEventId()] {
				o.send(i, true)
			}
		}
	}
	if d.index.Ended != nil {
		o.sendEnd()
	}
	o.caughtUp = true
}

// send starts the step that the event with an index has begun.
func (o *outbox) send(index int, again bool) {
	e, history, received := o.engine, o.data.rec.History[:index+1], o.data.rec.Propagated
	step, started := history[index], o.data.start
	key := workKey{execution: executionOf(started), id: step.GetEventId()}
	passed := func() (*protos.PropagatedHistory, error) {
		if !propagation.Wanted(step) {
			return nil, nil
		}
		h, err := propagation.For(e.opts.AppID, o.id, history, received)
		if err != nil {
			return nil, err
		}
		return h, e.opts.Signer.SignPropagated(h)
	}
	switch t := step.GetEventType().(type) {
	case *protos.HistoryEvent_TaskScheduled:
		key.kind = workRunActivity
		if _, ok := o.activities[key]; ok {
			return
		}
		o.activities[key] = struct{}{}
		propagated, err := passed()
		if err != nil { // forgetLostActivities finds that it does not run
			o.engine.opts.Log.Warn("an activity cannot be sent, and is tried again", "instance", o.id, "error", err)
			return
		}
		e.opts.Activities.Start(activity.Task{
			InstanceID: o.id, ExecutionID: key.execution, Generation: o.data.rec.Generation, Event: step, PropagatedHistory: propagated, Recovered: again,
		})
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		key.kind = workCreateChild
		o.sendMessage(key, nil, func(ctx context.Context) error {
			propagated, err := passed()
			if err != nil {
				return err
			}
			return e.startChild(ctx, o.id, started, step, propagated)
		})
	case *protos.HistoryEvent_EventSent:
		key.kind = workRaiseEvent
		// The events of one turn have the same time, by which the target would take equal ones for repetitions.
		raised := eventAt(step.GetTimestamp().AsTime().Add(time.Duration(step.GetEventId())))
		raised.EventType = &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: t.EventSent.GetName(), Input: t.EventSent.GetInput()}}
		o.sendMessage(key, nil, func(ctx context.Context) error {
			return e.call(ctx, address{appID: step.GetRouter().GetTargetAppID(), id: t.EventSent.GetInstanceId()}, methodAddEvent, raised, nil)
		})
	}
}

// sendEnd tells the parent and the children of an instance that it has ended.
func (o *outbox) sendEnd() {
	o.reportToParent()
	how := o.data.index.Terminated
	if how == nil {
		return
	}
	o.engine.opts.Activities.Cancel(o.id)
	clear(o.activities)
	if !how.GetRecurse() {
		return
	}
	for _, i := range o.data.index.steps.Open() {
		step := o.data.rec.History[i]
		if step.GetChildWorkflowInstanceCreated() == nil {
			continue
		}
		key := workKey{executionOf(o.data.start), step.GetEventId(), workCreateChild}
		creation := o.cancel(key)
		stop := eventAt(o.engine.uniqueTimestamp())
		stop.Router, stop.EventType = step.GetRouter(), &protos.HistoryEvent_ExecutionTerminated{ExecutionTerminated: how}
		key.kind = workTerminateChild
		o.sendMessage(key, creation, func(ctx context.Context) error {
			if err := o.engine.call(ctx, childOf(o.id, step), methodAddEvent, stop, nil); status.Code(err) != codes.NotFound {
				return err
			}
			return nil
		})
	}
}

// reportToParent sends the result of an instance that has ended to its parent, if it has one.
func (o *outbox) reportToParent() {
	parent := o.data.start.GetExecutionStarted().GetParentInstance()
	if parent == nil {
		return
	}
	e, result, to := o.engine, resultForParent(o.engine.opts.AppID, o.id, parent, o.data.index.Ended), parent.GetWorkflowInstance()
	input := signing.FirstInput(o.data.start.GetExecutionStarted())
	o.sendMessage(reportKey(o.data.start), nil, func(ctx context.Context) error {
		if err := e.opts.Signer.AttestChild(to.GetInstanceId(), input, result); err != nil {
			return err
		}
		return e.Deliver(ctx, parent.GetAppID(), to.GetInstanceId(), to.GetExecutionId().GetValue(), result)
	})
}
