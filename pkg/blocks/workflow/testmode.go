package workflow

import (
	"context"
	"errors"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

var _ testapi.Drainer = (*Block)(nil)

// Drain implements testapi.Drainer. It forgets all instances. They do not count as found, because they go on only
// after a reminder or a call.
func (b *Block) Drain(ctx context.Context) (int, error) {
	b.engine.Forget(ctx)
	b.activities.CancelAll()
	b.limiter.Forget()
	return 0, ctx.Err()
}

// run gives an activity to a worker, unless a fault of the app makes it fail.
func (w activityWorkers) run(ctx context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	if hooks := w.block.o.Hooks; hooks != nil {
		// An injected fault stands for the app's code, so it counts towards the rates and the time limit.
		if err := slots.ClaimOf(ctx).Begin(); err != nil {
			return nil, err
		}
		err := timeouts.Of(ctx).Do(ctx, func(ctx context.Context) error { return hooks.Disturb(ctx, testapi.Site{Name: req.GetName()}) })
		if errors.As(err, new(testapi.Injected)) {
			return &protos.ActivityResponse{
				InstanceId: req.GetWorkflowInstance().GetInstanceId(), TaskId: req.GetTaskId(),
				FailureDetails: &protos.TaskFailureDetails{ErrorType: testapi.InjectedType, ErrorMessage: err.Error()},
			}, nil
		}
		if err != nil {
			return nil, err
		}
	}
	return w.block.runActivity(ctx, req)
}
