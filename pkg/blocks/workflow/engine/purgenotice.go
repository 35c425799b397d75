package engine

import (
	"context"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
)

// purgedName is the reminder of RetentionType that tells a parent of a forced purge of its child, whose record is gone
// by then. Its data is a GetInstanceHistoryResponse with two events: the child's start without its input, and the result.
const purgedName = "purged-v1"

// schedulePurgeNotice creates the reminder purgedName, if the execution of a start event has a parent. Call it before
// the purge: if the sidecar dies in between, the firing completes the purge.
func (e *Engine) schedulePurgeNotice(ctx context.Context, rec *record.Instance, start *event) error {
	id := rec.ID
	started := start.GetExecutionStarted()
	now := e.opts.Clock.Now()
	parent := started.GetParentInstance()
	if parent == nil {
		return nil
	}
	failure := &protos.TaskFailureDetails{ErrorType: FailurePurged, ErrorMessage: fmt.Sprintf("the child workflow %s was purged by force", id)}
	result := resultForParent(e.opts.AppID, id, parent, completedEvent(0, failed, nil, failure, now))
	if err := e.opts.Signer.AttestChild(parent.GetWorkflowInstance().GetInstanceId(), firstInput(rec, start), result); err != nil {
		return err
	}
	child := &protos.WorkflowInstance{InstanceId: id, ExecutionId: started.GetWorkflowInstance().GetExecutionId()}
	data, err := anypb.New(&protos.GetInstanceHistoryResponse{Events: []*event{
		startEvent(now, &protos.ExecutionStartedEvent{WorkflowInstance: child, ParentInstance: parent}), result,
	}})
	if err != nil {
		return err
	}
	// The reminder belongs to another actor id, because the purge deletes those of the instance's own.
	actorID := "purged-" + fingerprint(id+" "+executionOf(start))
	return e.retentionReminders.Create(ctx, recovery.Reminder{ActorID: actorID, Name: purgedName, Due: now, Data: data})
}

// deliverPurgeNotice handles a firing of the reminder purgedName. It completes the purge, and then tells the parent.
func (e *Engine) deliverPurgeNotice(ctx context.Context, data *anypb.Any) error {
	var notice protos.GetInstanceHistoryResponse
	if intact := data.UnmarshalTo(&notice) == nil && len(notice.GetEvents()) == 2; !intact {
		e.opts.Log.Warn("the reminder of a purged child workflow is damaged, and is dropped")
		return nil
	}
	start := notice.GetEvents()[0]
	result := notice.GetEvents()[1]
	id := start.GetExecutionStarted().GetWorkflowInstance().GetInstanceId()
	parent := parentOf(start)
	to := parent.GetWorkflowInstance()
	child := address{id: id, expectation: expectation{execution: executionOf(start), parent: to.GetInstanceId()}}
	_, err := e.purge(ctx, child, PurgeOptions{Force: true})
	if err == nil || status.Code(err) == codes.NotFound {
		err = e.Deliver(ctx, parent.GetAppID(), to.GetInstanceId(), to.GetExecutionId().GetValue(), result)
	}
	if failures.PermanentFromInstance(err) {
		e.opts.Log.Warn("a parent cannot be told that its child workflow was purged", "instance", id, "parent", to.GetInstanceId(), "error", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("a parent cannot be told that its child workflow %s was purged: %w", id, err)
	}
	return nil
}
