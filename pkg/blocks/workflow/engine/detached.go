package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// detachedEvent returns the event that records the start of a detached workflow.
func (input turnInput) detachedEvent(a *protos.WorkflowAction) (*event, error) {
	d := a.GetCreateDetachedWorkflow()
	if d.GetName() == "" || d.GetInstanceId() == "" {
		return nil, fmt.Errorf("the action %d starts a detached workflow without a name or an instance id: give it both", a.GetId())
	}
	return &event{
		EventId: a.GetId(), Timestamp: timestamppb.New(input.now), Router: detachedRouter(input.appID, a),
		EventType: &protos.HistoryEvent_DetachedWorkflowInstanceCreated{
			DetachedWorkflowInstanceCreated: &protos.DetachedWorkflowInstanceCreatedEvent{InstanceId: d.GetInstanceId()},
		},
	}, nil
}

// detachedRouter returns the router of an action. Older workers have it in the inner message.
func detachedRouter(appID string, a *protos.WorkflowAction) *protos.TaskRouter {
	router := &protos.TaskRouter{SourceAppID: appID}
	for _, given := range []*protos.TaskRouter{a.GetCreateDetachedWorkflow().GetRouter(), a.GetRouter()} {
		if given.GetTargetAppID() != "" || given.GetTargetAppNamespace() != "" {
			router.TargetAppID = given.TargetAppID
			router.TargetAppNamespace = given.TargetAppNamespace
		}
	}
	return router
}

func detachedIn(events []*event) (detached []*event) {
	for _, e := range events {
		if e.GetDetachedWorkflowInstanceCreated() != nil {
			detached = append(detached, e)
		}
	}
	return detached
}

// startDetached starts one detached workflow for the instance with the id by, whose start event is starter. It returns
// only temporary errors. A refusal is only logged, because a detached workflow reports nothing to its starter.
func (e *Engine) startDetached(ctx context.Context, by string, a *protos.WorkflowAction, starter *event) error {
	d := a.GetCreateDetachedWorkflow()
	router := detachedRouter(e.opts.AppID, a)
	executionID := cmp.Or(d.GetExecutionId().GetValue(), uuid.NewSHA1(uuid.Nil, []byte(e.effectKey(by, starter, a.GetId()))).String())
	start := startEvent(e.opts.Clock.Now(), &protos.ExecutionStartedEvent{
		Name: d.GetName(), Version: d.GetVersion(), Input: d.GetInput(), Tags: d.GetTags(), ScheduledStartTimestamp: d.GetScheduledStartTimestamp(),
		WorkflowInstance:   &protos.WorkflowInstance{InstanceId: d.GetInstanceId(), ExecutionId: wrapperspb.String(executionID)},
		ParentTraceContext: cmp.Or(d.GetParentTraceContext(), e.opts.Observer.TraceContext(starter)),
	})
	start.Router = router
	// Without the key, a tenant's work would escape its limits by detaching.
	workflowkey.Set(start, cmp.Or(d.GetTags()[workflowkey.Tag], workflowkey.Of(starter)))
	err := e.startAt(ctx, d.GetInstanceId(), &protos.CreateWorkflowInstanceRequest{StartEvent: start})
	switch {
	case failures.PermanentFromInstance(err):
		e.opts.Log.Warn("a detached workflow is not started", "instance", by, "detached", d.GetInstanceId(), "error", err)
	case err != nil:
		return fmt.Errorf("start the detached workflow %s: %w", d.GetInstanceId(), err)
	}
	return nil
}
