package activity

import (
	"context"
	"errors"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// runFor gives a worker the activity of an app's workflow. Under "dapr test", it records the call of another app.
func (e *executor) runFor(ctx context.Context, appID string, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	hooks := e.o.Hooks
	if hooks == nil || appID == e.o.AppID {
		return e.o.Workers.RunActivity(ctx, req)
	}
	call := testapi.Call{Time: hooks.Now(), From: appID, Workflow: req.GetWorkflowInstance().GetInstanceId(), Method: req.GetName()}
	res, err := e.o.Workers.RunActivity(ctx, req)
	switch failure := res.GetFailureDetails(); {
	case errors.Is(err, workers.ErrNoWorker): // that was no attempt
		return res, err
	case err != nil:
		call.Error = err.Error()
	case failure != nil:
		call.Error, call.Injected = failure.GetErrorType()+": "+failure.GetErrorMessage(), failure.GetErrorType() == testapi.InjectedType
	}
	hooks.RecordCall(call, []byte(req.GetInput().GetValue()))
	return res, err
}
