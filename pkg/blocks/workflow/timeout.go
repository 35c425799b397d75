package workflow

import (
	"cmp"
	"context"
	"errors"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

func (b *Block) timeLimit(activity string) timeouts.Limit {
	return timeouts.LimitOf(&b.config.Load().Spec.Workflow, activity)
}

// runInTime is run, but responds with a failure at the activity's time limit, as if its code had failed.
func (w activityWorkers) runInTime(ctx context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	b, id := w.block, req.GetWorkflowInstance().GetInstanceId()
	ctx, run := b.watcher.Begin(ctx, req)
	res, err := w.run(ctx, req)
	if errors.Is(err, workers.ErrWorkerGone) {
		err = cmp.Or(run.CutOff(), err)
	}
	if timeout, ok := errors.AsType[*timeouts.Error](err); ok {
		b.log.Warn("an activity has timed out; its code is not interrupted, and keeps its thread in the worker until it returns",
			"instance", id, "activity", req.GetName(), "error", timeout)
		b.observer.ActivityTimedOut(req.GetName())
		failure := &protos.TaskFailureDetails{ErrorType: timeouts.ErrorType, ErrorMessage: timeout.Error()}
		res, err = &protos.ActivityResponse{InstanceId: id, TaskId: req.GetTaskId(), FailureDetails: failure}, nil
	}
	if err == nil {
		run.Finished()
	}
	return res, err
}
