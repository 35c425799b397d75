package activity

import (
	"context"
	"errors"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// CompleteActivity implements CompleteActivityTask. It passes the result to the replica that waits for it. The error has
// the gRPC code NotFound if none does.
func (r *Runner) CompleteActivity(ctx context.Context, res *protos.ActivityResponse) error {
	return r.forward(ctx, r.o.Workers.CompleteActivity(res), completeActivityMethod, res.GetCompletionToken(), res)
}

// CompleteWorkflow implements CompleteWorkflowTask and CompleteOrchestratorTask, like CompleteActivity.
func (r *Runner) CompleteWorkflow(ctx context.Context, res *protos.WorkflowResponse) error {
	return r.forward(ctx, r.o.Workers.CompleteWorkflow(res), completeWorkflowMethod, res.GetCompletionToken(), res)
}

// forward offers a worker's response to the other replicas, if nothing on this sidecar waits for it. own is the error from
// this sidecar's Workers.
func (r *Runner) forward(ctx context.Context, own error, method, token string, res proto.Message) error {
	if !errors.Is(own, workers.ErrUnknown) {
		return own
	}
	if token == "" && (r.o.Balanced == nil || !r.o.Balanced()) {
		return status.Errorf(codes.NotFound, "%v: the response is late or repeated; if a load balancer is between the worker and the sidecars, "+
			"turn on the feature WorkflowsClusteredDeployment", own)
	}
	body, err := proto.Marshal(res)
	if err != nil {
		return err
	}
	actor := host.Actor{Type: Type(r.o.Namespace, r.o.AppID), ID: "answer"}
	if _, taken, _ := r.ask(ctx, actor.Type, func() host.Call { return callOf(actor, key{}, method, body) }); !taken {
		return status.Errorf(codes.NotFound, "%v: the response is late or repeated", own)
	}
	return nil
}

func serveResponse[M proto.Message](appID string, c *host.Call, res M, complete func(M) error) (*app.Response, error) {
	if c.Caller.AppID != appID {
		return nil, fmt.Errorf("%w: only replicas of %q may pass on the responses of its workers", host.ErrDenied, appID)
	}
	if err := proto.Unmarshal(c.Request.Data, res); err != nil {
		return nil, host.Permanent(err)
	}
	return yesOrNo(complete(res) == nil), nil
}
