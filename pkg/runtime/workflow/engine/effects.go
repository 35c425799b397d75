package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/propagation"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/signing"
)

// maxSending limits the calls that one instance makes of others at once.
const maxSending = 64

// verb says what is done for a step.
type verb uint8

const (
	owning verb = iota // no step: the instance's own turns and writes
	performing
	creating
	raising
	stopping
	reporting
)

// effectKey names something that a commit has asked for.
type effectKey struct {
	execution string
	id        int32
	verb      verb
}

var ownWork = effectKey{}

func reportKey(started *event) effectKey { return effectKey{executionOf(started), -1, reporting} }

// effect is a call of another instance, which is repeated until it is answered.
type effect struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// launch makes a call in the background, unless that runs already. after may be nil, or an effect that must end first.
func (in *instance) launch(key effectKey, after *effect, call func(ctx context.Context) error) {
	if in.effects[key] != nil {
		return
	}
	if in.sending == nil {
		in.sending = make(chan struct{}, maxSending)
	}
	ctx, cancel := context.WithCancel(in.ctx)
	f, sending := &effect{cancel: cancel, done: make(chan struct{})}, in.sending
	in.effects[key] = f
	in.e.working.Go(func() {
		defer cancel()
		if after != nil {
			<-after.done
		}
		for pauses := (backoff.Doubling{First: firstPause, Longest: longestPause, Jitter: true}); ; {
			sending <- struct{}{}
			err := ctx.Err()
			if err == nil {
				err = call(ctx)
			}
			<-sending
			if err == nil || ctx.Err() != nil {
				break
			}
			if isFinal(err) {
				in.e.o.Log.Warn("another instance has refused a message of a workflow", "instance", in.id, "error", err)
				break
			}
			in.troubled(key, err)
			in.post(nil)         // a purge may wait for this call
			_ = pauses.Wait(ctx) // the loop checks ctx
		}
		close(f.done)
		in.resolved(key)
		in.post(func() {
			if in.effects[key] == f {
				delete(in.effects, key)
			}
		})
	})
}

// isFinal reports whether an instance would refuse a call again.
func isFinal(err error) bool { return permanent.FromInstance(err) }

// stopEffect gives up a call. It returns that, or nil.
func (in *instance) stopEffect(key effectKey) *effect {
	f := in.effects[key]
	if f != nil {
		f.cancel()
		delete(in.effects, key)
	}
	return f
}

// resend sends all that the history shows as unfinished, except timers.
func (in *instance) resend() error {
	open := in.index.steps.Open()
	if in.index.Terminated == nil && !in.condemned() {
		arrived := make(map[int32]bool)
		for _, e := range in.waiting() {
			if _, id, ok := dedup.Of(e); ok {
				arrived[id] = true
			}
		}
		for _, i := range open {
			if !arrived[in.rec.History[i].GetEventId()] {
				in.send(i, true)
			}
		}
	}
	if in.index.Ended != nil {
		in.sendEnd()
	}
	in.reviewed = true
	if in.busy() {
		return in.arm()
	}
	return nil
}

// send starts the step that the event with an index has begun.
func (in *instance) send(index int, again bool) {
	e, history, received := in.e, in.rec.History[:index+1], in.rec.Propagated
	step, started := history[index], in.start
	key := effectKey{execution: executionOf(started), id: step.GetEventId()}
	passed := func() (*protos.PropagatedHistory, error) {
		if !propagation.Wanted(step) {
			return nil, nil
		}
		h, err := propagation.For(e.o.AppID, in.id, history, received)
		if err != nil {
			return nil, err
		}
		return h, e.o.Signer.SignPropagated(h)
	}
	switch t := step.GetEventType().(type) {
	case *protos.HistoryEvent_TaskScheduled:
		key.verb = performing
		if _, ok := in.activities[key]; ok {
			return
		}
		in.activities[key] = struct{}{}
		propagated, err := passed()
		if err != nil { // ownFiring finds that it does not run
			in.e.o.Log.Warn("an activity cannot be sent, and is tried again", "instance", in.id, "error", err)
			return
		}
		e.o.Activities.Start(activity.Task{
			InstanceID: in.id, ExecutionID: key.execution, Generation: in.rec.Generation, Event: step, PropagatedHistory: propagated, Recovered: again,
		})
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		key.verb = creating
		in.launch(key, nil, func(ctx context.Context) error {
			propagated, err := passed()
			if err != nil {
				return err
			}
			return e.startChild(ctx, in.id, started, step, propagated)
		})
	case *protos.HistoryEvent_EventSent:
		key.verb = raising
		// The events of one turn have the same time, by which the target would take equal ones for repetitions.
		raised := eventAt(step.GetTimestamp().AsTime().Add(time.Duration(step.GetEventId())))
		raised.EventType = &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: t.EventSent.GetName(), Input: t.EventSent.GetInput()}}
		in.launch(key, nil, func(ctx context.Context) error {
			return e.call(ctx, address{appID: step.GetRouter().GetTargetAppID(), id: t.EventSent.GetInstanceId()}, methodAddEvent, raised, nil)
		})
	}
}

// startChild creates the child of an event. If that is refused, the parent gets a failure as its result.
func (e *Engine) startChild(ctx context.Context, id string, parent, step *event, propagated *protos.PropagatedHistory) error {
	child, router := step.GetChildWorkflowInstanceCreated(), step.GetRouter()
	start := startEvent(step.GetTimestamp().AsTime(), &protos.ExecutionStartedEvent{ // sameCreation needs the time of the step
		Name: child.GetName(), Version: child.GetVersion(), Input: child.GetInput(), ParentTraceContext: child.GetParentTraceContext(),
		WorkflowInstance: execution(child.GetInstanceId()),
		ParentInstance: &protos.ParentInstanceInfo{
			TaskScheduledId: step.GetEventId(), Name: wrapperspb.String(parent.GetExecutionStarted().GetName()), AppID: &e.o.AppID, AppNamespace: &e.o.Namespace,
			WorkflowInstance: &protos.WorkflowInstance{InstanceId: id, ExecutionId: parent.GetExecutionStarted().GetWorkflowInstance().GetExecutionId()},
		},
	})
	start.Router = router
	err := e.startAt(ctx, child.GetInstanceId(), &protos.CreateWorkflowInstanceRequest{StartEvent: start, PropagatedHistory: propagated})
	if !isFinal(err) {
		return err
	}
	result := eventAt(e.o.Clock.Now())
	result.Router = &protos.TaskRouter{SourceAppID: e.o.AppID}
	result.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{
		TaskScheduledId: step.GetEventId(), FailureDetails: &protos.TaskFailureDetails{ErrorType: FailureNotStarted, ErrorMessage: status.Convert(err).Message()},
	}}
	if err := e.o.Signer.AttestChild(id, child.GetInput(), result); err != nil {
		return err
	}
	return e.submitResult(ctx, id, executionOf(parent), result)
}

// startAt creates an instance in the app that the router of its start event names.
func (e *Engine) startAt(ctx context.Context, id string, req *protos.CreateWorkflowInstanceRequest) error {
	router := req.GetStartEvent().GetRouter()
	if namespace := router.GetTargetAppNamespace(); namespace != "" && namespace != e.o.Namespace {
		return refuse(codes.PermissionDenied, "the child is in the namespace %q, and workflows can call only their own, %q", namespace, e.o.Namespace)
	}
	return e.call(ctx, address{appID: router.GetTargetAppID(), id: id}, methodCreate, req, nil)
}

// submitResult gives an instance of this sidecar a result that the engine itself has made.
func (e *Engine) submitResult(ctx context.Context, id, execution string, result *event) error {
	r := &request{caller: e.o.AppID}
	r.do = func(in *instance) error { return in.admitResult(r, execution, result) }
	return e.submit(ctx, id, r)
}

// childOf returns the address of the child that an event has created. It does not reach another instance with that id.
func childOf(parent string, step *event) address {
	return address{appID: step.GetRouter().GetTargetAppID(), id: step.GetChildWorkflowInstanceCreated().GetInstanceId(), expectation: expectation{parent: parent}}
}

// sendEnd tells the parent and the children of an instance that it has ended.
func (in *instance) sendEnd() {
	in.report()
	how := in.index.Terminated
	if how == nil {
		return
	}
	in.e.o.Activities.Cancel(in.id)
	clear(in.activities)
	if !how.GetRecurse() {
		return
	}
	for _, i := range in.index.steps.Open() {
		step := in.rec.History[i]
		if step.GetChildWorkflowInstanceCreated() == nil {
			continue
		}
		key := effectKey{executionOf(in.start), step.GetEventId(), creating}
		creation := in.stopEffect(key)
		stop := eventAt(in.e.stamp())
		stop.Router, stop.EventType = step.GetRouter(), &protos.HistoryEvent_ExecutionTerminated{ExecutionTerminated: how}
		key.verb = stopping
		in.launch(key, creation, func(ctx context.Context) error {
			if err := in.e.call(ctx, childOf(in.id, step), methodAddEvent, stop, nil); status.Code(err) != codes.NotFound {
				return err
			}
			return nil
		})
	}
}

// report sends the result of an instance that has ended to its parent, if it has one.
func (in *instance) report() {
	parent := in.start.GetExecutionStarted().GetParentInstance()
	if parent == nil {
		return
	}
	e, result, to := in.e, resultForParent(in.e.o.AppID, in.id, parent, in.index.Ended), parent.GetWorkflowInstance()
	input := signing.FirstInput(in.start.GetExecutionStarted())
	in.launch(reportKey(in.start), nil, func(ctx context.Context) error {
		if err := e.o.Signer.AttestChild(to.GetInstanceId(), input, result); err != nil {
			return err
		}
		return e.Deliver(ctx, parent.GetAppID(), to.GetInstanceId(), to.GetExecutionId().GetValue(), result)
	})
}

// resultForParent returns the event that tells a parent how its child has ended.
func resultForParent(appID, id string, parent *protos.ParentInstanceInfo, ended *event) *event {
	end := ended.GetExecutionCompleted()
	e := &event{EventId: -1, Timestamp: ended.GetTimestamp(), Router: &protos.TaskRouter{SourceAppID: appID, TargetAppID: parent.AppID, TargetAppNamespace: parent.AppNamespace}}
	if end.GetWorkflowStatus() == completed {
		e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceCompleted{
			ChildWorkflowInstanceCompleted: &protos.ChildWorkflowInstanceCompletedEvent{TaskScheduledId: parent.GetTaskScheduledId(), Result: end.GetResult()},
		}
		return e
	}
	failure := end.GetFailureDetails()
	if failure == nil {
		failure = &protos.TaskFailureDetails{ErrorType: FailureTerminated, ErrorMessage: fmt.Sprintf("the child workflow %s was terminated", id)}
	}
	e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{
		ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{TaskScheduledId: parent.GetTaskScheduledId(), FailureDetails: failure},
	}
	return e
}
