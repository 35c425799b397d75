package workers

import (
	"context"

	"github.com/dapr/durabletask-go/api/protos"
)

// Replay is RunWorkflow for past events that differ from the committed history, so no other turn may build on them.
func (p *Pool) Replay(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	p.kept.Remove(req.GetInstanceId())
	defer p.kept.Remove(req.GetInstanceId())
	return p.RunWorkflow(ctx, req)
}
