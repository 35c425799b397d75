package engine

import (
	"context"
	"fmt"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/signing"
)

// purgedName is the reminder of RetentionType that tells a parent of a forced purge of its child, whose record is gone
// by then. Its data is a GetInstanceHistoryResponse with two events: the child's start without its input, and the result.
const purgedName = "purged-v1"

// schedulePurgeNotice creates that reminder for the execution of a start event, if that has a parent. It comes before the
// purge, and finishes that if the sidecar dies in between.
func (e *Engine) schedulePurgeNotice(ctx context.Context, id string, start *event) error {
	started, now := start.GetExecutionStarted(), e.opts.Clock.Now()
	parent := started.GetParentInstance()
	if parent == nil {
		return nil
	}
	result := resultForParent(e.opts.AppID, id, parent, completedEvent(0, failed, nil, &protos.TaskFailureDetails{
		ErrorType: FailurePurged, ErrorMessage: fmt.Sprintf("the child workflow %s was purged by force", id),
	}, now))
	if err := e.opts.Signer.AttestChild(parent.GetWorkflowInstance().GetInstanceId(), signing.FirstInput(started), result); err != nil {
		return err
	}
	child := &protos.WorkflowInstance{InstanceId: id, ExecutionId: started.GetWorkflowInstance().GetExecutionId()}
	data, err := anypb.New(&protos.GetInstanceHistoryResponse{Events: []*event{
		startEvent(now, &protos.ExecutionStartedEvent{WorkflowInstance: child, ParentInstance: parent}), result,
	}})
	if err != nil {
		return err
	}
	// The purge deletes the reminders that have the instance's own id.
	return e.createReminder(ctx, e.retentionType, "purged-"+fingerprint(id+" "+executionOf(start)), purgedName, &schedulerv1.Job{
		DueTime: new(now.UTC().Format(time.RFC3339Nano)), Data: data,
	})
}

// deliverPurgeNotice handles the firing of that reminder.
func (e *Engine) deliverPurgeNotice(ctx context.Context, data *anypb.Any) error {
	var notice protos.GetInstanceHistoryResponse
	if err := data.UnmarshalTo(&notice); err != nil || len(notice.GetEvents()) != 2 {
		e.opts.Log.Warn("the reminder of a purged child workflow is damaged, and is dropped", "error", err)
		return nil
	}
	start, result := notice.GetEvents()[0], notice.GetEvents()[1]
	id, parent := start.GetExecutionStarted().GetWorkflowInstance().GetInstanceId(), start.GetExecutionStarted().GetParentInstance()
	to := parent.GetWorkflowInstance()
	_, err := e.purge(ctx, address{id: id, expectation: expectation{execution: executionOf(start), parent: to.GetInstanceId()}}, PurgeOptions{Force: true})
	if err == nil || status.Code(err) == codes.NotFound {
		err = e.Deliver(ctx, parent.GetAppID(), to.GetInstanceId(), to.GetExecutionId().GetValue(), result)
	}
	if err != nil {
		e.warnPurged.Do(func() {
			e.opts.Log.Warn("a parent cannot be told that its child workflow was purged", "instance", id, "parent", to.GetInstanceId(), "error", err)
		})
	}
	if permanent.FromInstance(err) {
		return nil
	}
	return err
}
