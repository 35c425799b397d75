package engine

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// maxSending limits the concurrent calls from one instance to others.
const maxSending = 64

// checkpointDelay is the longest time from the delivery of a message to the next commit of its sender. A restore of the
// store that loses the message's effect then also reverts the sender, which therefore sends it again.
const checkpointDelay = 250 * time.Millisecond

// workKind says what is done for a step.
type workKind uint8

const (
	workOwn workKind = iota // The instance's own turns and writes belong to no step.
	workRunActivity
	workCreateChild
	workRaiseEvent
	workTerminateChild // The key has the address of the child in place of an execution's id.
	workReportToParent
	workPublish // The key of a lifecycle event has its id in place of an execution's.
	workRecover // The key has the kind of the task in place of an execution's id.
	workJoin    // The keys of this and the next kind have a ticket and a gate.
	workLeave
)

// workKey names something that a commit has asked for.
type workKey struct {
	execution string
	id        int32
	kind      workKind
}

var ownWork, publishWork = workKey{}, workKey{kind: workPublish}

func reportKey(started *event) workKey { return workKey{executionOf(started), -1, workReportToParent} }

// message is a call of another instance that is repeated until it succeeds, or one attempt to publish lifecycle events.
type message struct {
	cancel context.CancelFunc
	done   chan struct{}
	// child is the instance that it creates with start, if any.
	child address
	start childStart
}

// activityQueues is what Activities may implement in addition, as *activity.Runner does. Its methods follow the same rules.
type activityQueues interface {
	// OnlyQueued reports whether an instance has unfinished activities, and no replica has any of them. The engine holds
	// its lock during the call.
	OnlyQueued(instanceID string) bool
	// Settled says that an instance needs no result of a task any more. If that is queued, it does not run.
	Settled(instanceID, executionID string, generation uint64, taskID int32)
	// SetSuspended holds back the activities of an instance that no worker has yet, or releases them.
	SetSuspended(instanceID string, suspended bool)
	// End says that some executions have ended, and drops their queued activities after a failure.
	End(instanceID string, e activity.Ending)
	// Drain drops the activities of an instance that no worker has, and calls done once the others have ended.
	Drain(instanceID string, done func())
	// KeepInputs gives waiting activities the inputs that they have left in the history, before that is deleted.
	KeepInputs(instanceID string, read func(executionID string, taskID int32) (*protos.ActivityInvocation, error)) error
}

var _ activityQueues = (*activity.Runner)(nil)

// outbox sends what committed events ask for: activities, children, events, the result for a parent, and lifecycle
// events. It is not stored, because resend fills it again from the record. So everything is sent at least once.
type outbox struct {
	*scope
	data    *mutableState
	mailbox *mailbox

	// messages are on their way to other instances, and activities wait for their results.
	messages   map[workKey]*message
	activities map[workKey]bool
	slots      chan struct{} // limits the calls of messages
	// wasEvicted says that the instance was protected when it left the memory, and has not been loaded since.
	wasEvicted bool
	// delivered is when the first message since the last commit was delivered, or zero.
	delivered time.Time
	// publishing is the last message with lifecycle events, or nil. Its goroutine sets published to the ID of each that leaves.
	publishing *message
	published  atomic.Value
}

func newOutbox(s *scope, data *mutableState, m *mailbox, wasEvicted bool, published string) *outbox {
	o := &outbox{scope: s, data: data, mailbox: m, wasEvicted: wasEvicted, messages: make(map[workKey]*message), activities: make(map[workKey]bool)}
	o.published.Store(published)
	return o
}

// hasSentAll reports whether all messages and lifecycle events have left.
func (o *outbox) hasSentAll() bool { return len(o.messages)+len(o.unpublished()) == 0 }

// sendMessage makes a call in the background, unless one with the same key runs already. after may be nil, or a message
// that must end first.
func (o *outbox) sendMessage(key workKey, after *message, call func(ctx context.Context) error) {
	if o.messages[key] != nil {
		return
	}
	if o.slots == nil {
		o.slots = make(chan struct{}, maxSending)
	}
	ctx, cancel := context.WithCancel(o.ctx)
	m := &message{cancel: cancel, done: make(chan struct{})}
	o.messages[key] = m
	o.engine.goroutines.Go(func() {
		defer cancel()
		if after != nil {
			<-after.done
		}
		o.callWithRetries(ctx, key, call)
		close(m.done)
		o.report(key, nil)
		o.mailbox.post(func() {
			if o.messages[key] == m {
				delete(o.messages, key)
			}
			if o.delivered.IsZero() && key.kind != workPublish {
				o.delivered = time.Now()
			}
		})
	})
}

// checkpointAt returns when the instance must commit because of checkpointDelay, or zero.
func (o *outbox) checkpointAt() time.Time {
	if !o.awaitsCheckpoint() || !o.data.loaded() || !o.data.working() {
		return time.Time{}
	}
	return o.delivered.Add(checkpointDelay)
}

// awaitsCheckpoint reports whether a message was delivered since the last commit. A restore can lose its effect, and
// leave the sender's record as it was.
func (o *outbox) awaitsCheckpoint() bool { return !o.delivered.IsZero() }

func (o *outbox) resetCheckpoint() { o.delivered = time.Time{} }

// callWithRetries repeats a call until it succeeds, it is refused, or ctx ends. It runs on the message's goroutine.
func (o *outbox) callWithRetries(ctx context.Context, key workKey, call func(ctx context.Context) error) {
	retryDelays := newBackoff()
	for {
		o.slots <- struct{}{}
		err := ctx.Err()
		if err == nil {
			err = call(ctx)
		}
		<-o.slots
		if err == nil || ctx.Err() != nil {
			return
		}
		if failures.PermanentFromInstance(err) {
			o.engine.opts.Log.Warn("another instance has refused a message of a workflow", "instance", o.id, "error", err)
			return
		}
		o.report(key, err)
		o.mailbox.post(nil)       // A purge that waits for this message must learn of the failure.
		_ = retryDelays.Wait(ctx) // The next iteration checks ctx.
	}
}

// cancel gives up the message with a key, if there is one.
func (o *outbox) cancel(key workKey) {
	if m := o.messages[key]; m != nil {
		m.cancel()
		delete(o.messages, key)
	}
}

// forgetActivity stops waiting for an activity whose result is committed or obsolete.
func (o *outbox) forgetActivity(execution string, id int32) {
	delete(o.activities, workKey{execution, id, workRunActivity})
	if queues, ok := o.engine.opts.Activities.(activityQueues); ok {
		queues.Settled(o.id, execution, o.data.rec.Generation, id)
	}
}

// forgetSent lets the activities that have no result be sent again.
func (o *outbox) forgetSent() { clear(o.activities) }

// onlyQueued reports whether all open activities wait here for a slot or a replica. That is not so before those of a
// former owner have been sent, which restore would then take for sent.
func (o *outbox) onlyQueued() bool {
	queues, ok := o.engine.opts.Activities.(activityQueues)
	return ok && queues.OnlyQueued(o.id) && o.hasSentActivities()
}

func (o *outbox) hasSentActivities() bool {
	return !slices.ContainsFunc(o.openActivities(), func(key workKey) bool { return !o.activities[key] })
}

// endActivities says that an instance has completed, or has failed, which drops its queued activities.
func (o *outbox) endActivities() {
	queues, ok := o.engine.opts.Activities.(activityQueues)
	if !ok {
		return
	}
	current := executionOf(o.data.start)
	queues.End(o.id, activity.Ending{
		Includes: func(execution string) bool { return execution == current },
		Failed:   o.data.phase().Duty(owed.Activity) == owed.Once,
		Dropped: func(ids []int32) {
			o.mailbox.post(func() {
				if o.data.loaded() && o.data.index.Ended == nil && executionOf(o.data.start) == current {
					return // A retry has sent them again.
				}
				for _, id := range ids {
					delete(o.activities, workKey{current, id, workRunActivity})
				}
			})
		},
	})
}

// endEarlierActivities leaves the activities from before a continue-as-new to the dispatcher. The instance does not wait for
// them, because the history from which it could send them again is gone.
func (o *outbox) endEarlierActivities() {
	queues, ok := o.engine.opts.Activities.(activityQueues)
	if !ok {
		return
	}
	current := executionOf(o.data.start)
	queues.End(o.id, activity.Ending{Includes: func(execution string) bool { return execution != current }, Continued: true})
	maps.DeleteFunc(o.activities, func(key workKey, _ bool) bool { return key.execution != current })
}

// restore makes the awaited activities those of a loaded record. An evicted instance whose record has not changed has
// sent them all, and a resync finds those that were lost meanwhile. The commit of a pause may have seemed to fail.
func (o *outbox) restore(changed bool) {
	o.forgetPaused(o.data.attempts)
	phase := o.data.phase()
	knowsOpen := !phase.Ended() || phase == owed.Completed
	if o.wasEvicted && !changed && knowsOpen {
		for _, key := range o.openActivities() {
			o.activities[key] = true
		}
	}
	o.wasEvicted = false
}

// openActivities returns the activities that a recovery would send.
func (o *outbox) openActivities() (keys []workKey) {
	for _, s := range o.data.owed().ToSend(owed.Change{To: o.data.phase()}) {
		if step := o.data.rec.History[s.At]; step.GetTaskScheduled() != nil {
			keys = append(keys, o.keyOf(step, workRunActivity))
		}
	}
	return keys
}

// resendLost sends the activities again if none of them runs, because their results were given up. It also sends the
// lifecycle events that were refused.
func (o *outbox) resendLost() {
	if len(o.activities) > 0 && len(o.engine.opts.Activities.Unfinished(o.id)) == 0 {
		clear(o.activities)
		o.resend()
	}
	o.sendLifecycle()
}

// reset gives up all work of an instance that is purged.
func (o *outbox) reset() {
	for key := range o.messages {
		o.cancel(key)
	}
	if o.data.index.Ended == nil || o.data.index.Terminated != nil {
		// After a regular end, endPurged decides which unawaited activities still run.
		o.engine.opts.Activities.Cancel(o.id)
	}
	clear(o.activities)
}

// send starts the step that the event at an index of the history has begun. recovered says that the step may have been
// started before. Timers are not sent, because the alarm is created before the commit.
func (o *outbox) send(index int, recovered bool) {
	history := o.data.rec.History[:index+1]
	step := history[index]
	switch step.GetEventType().(type) {
	case *protos.HistoryEvent_TaskScheduled:
		o.sendActivity(step, history, recovered)
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		o.sendChild(step, history)
	case *protos.HistoryEvent_EventSent:
		o.sendEvent(step)
	}
}

// keyOf returns the key of some work for a step of the current execution.
func (o *outbox) keyOf(step *event, kind workKind) workKey {
	return workKey{execution: executionOf(o.data.start), id: step.GetEventId(), kind: kind}
}

func (o *outbox) sendActivity(step *event, history []*event, recovered bool) {
	key := o.keyOf(step, workRunActivity)
	if o.activities[key] {
		return
	}
	o.activities[key] = true
	propagated, err := o.historyToPropagate(step, history, o.data.rec.Propagated)
	if err != nil {
		// resendLost will notice that the activity does not run, and it is then sent again.
		o.engine.opts.Log.Warn("an activity cannot be sent, and is tried again", "instance", o.id, "error", err)
		return
	}
	duty := o.data.phase().Duty(owed.Activity)
	o.engine.opts.Activities.Start(activity.Task{
		InstanceID: o.id, ExecutionID: key.execution, Generation: o.data.rec.Generation, Event: step, PropagatedHistory: propagated, Recovered: recovered,
		Suspended: duty == owed.Hold || duty == owed.Await, Key: workflowkey.Of(o.data.start), Attempt: int32(o.data.attempts[key.id].Failed),
	})
}

func (o *outbox) sendChild(step *event, history []*event) {
	// The message's goroutine must not read o.data.
	started := o.data.start
	start := o.startOfChild(step, history)
	key := o.keyOf(step, workCreateChild)
	failureID, isRetried := o.data.index.retriedChildren[key.id]
	o.sendMessage(key, nil, func(ctx context.Context) error {
		if isRetried {
			// A failed child ignores a termination, which must therefore wait for the response to this call.
			return o.engine.continueChild(o.ctx, o.id, started, step, failureID)
		}
		return o.engine.startChild(ctx, o.id, started, step, start)
	})
	o.messages[key].child = childOf(o.id, step)
	o.messages[key].start = start
}

func (o *outbox) sendEvent(step *event) {
	if step.GetEventId() < o.data.index.retriedSteps {
		return // A retry waits until all events are delivered.
	}
	o.sendMessage(o.keyOf(step, workRaiseEvent), nil, func(ctx context.Context) error { return o.engine.raiseSent(ctx, step) })
}

// historyToPropagate returns the signed history that a step passes on, or nil if it passes none. history ends with the
// step, and received is what was propagated to this instance. Any goroutine may call it.
func (o *outbox) historyToPropagate(step *event, history []*event, received *protos.PropagatedHistory) (*protos.PropagatedHistory, error) {
	if !wantsPropagation(step) {
		return nil, nil
	}
	propagated, err := PropagatedHistory(o.engine.opts.AppID, o.id, history, received)
	if err != nil {
		return nil, err
	}
	return propagated, o.engine.opts.Signer.SignPropagated(propagated)
}

// reportToParent sends the result of an instance that has ended to its parent, if it has one.
func (o *outbox) reportToParent() {
	parent := parentOf(o.data.start)
	if parent == nil {
		return
	}
	e := o.engine
	result := resultForParent(o.engine.opts.AppID, o.id, parent, o.data.index.Ended)
	failures.SetAttempt(result, o.data.index.retries)
	to := parent.GetWorkflowInstance()
	input := firstInput(o.data.rec, o.data.start)
	o.sendMessage(reportKey(o.data.start), nil, func(ctx context.Context) error {
		if err := e.opts.Signer.AttestChild(to.GetInstanceId(), input, result); err != nil {
			return err
		}
		return e.Deliver(ctx, parent.GetAppID(), to.GetInstanceId(), to.GetExecutionId().GetValue(), result)
	})
}
