package engine

import (
	"context"

	"github.com/dapr/durabletask-go/api/protos"
)

// Reread implements activity.Options.Reread for the instances of this sidecar.
func (e *Engine) Reread(ctx context.Context, instanceID, executionID string, taskID int32) (*protos.ActivityInvocation, error) {
	var found *protos.ActivityInvocation
	err := e.submit(ctx, instanceID, &request{do: func(in *instance) (err error) {
		found, err = in.outbox.invocationOf(executionID, taskID)
		return err
	}})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// invocationOf returns an activity of the history, or nil.
func (o *outbox) invocationOf(executionID string, taskID int32) (*protos.ActivityInvocation, error) {
	d := o.data
	step := d.index.stepEvent(d.rec.History, taskID)
	if executionOf(d.start) != executionID || step.GetTaskScheduled() == nil {
		return nil, nil
	}
	known, _ := d.index.steps.Get(taskID)
	propagated, err := o.historyToPropagate(step, d.rec.History[:known.At+1], d.rec.Propagated)
	return &protos.ActivityInvocation{HistoryEvent: step, PropagatedHistory: propagated}, err
}

// beforeDeletion runs before a write that deletes the history. It hands over what could not be derived afterwards.
func (o *outbox) beforeDeletion() error {
	if queues, ok := o.engine.opts.Activities.(activityQueues); ok {
		if err := queues.KeepInputs(o.id, o.invocationOf); err != nil {
			return err
		}
	}
	return o.flushLifecycle()
}
