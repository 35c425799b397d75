package workflow

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpworkflow"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/matching"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// The sidecar itself is the worker of the workflows of MCPServer resources, so it needs no worker of the app to own
// instances. But the app's own instances would wait at such a replica. So a replica with a worker hosts one more actor
// type, which has no actors, and a replica without a worker owns instances only while nobody hosts that type.

// replicaPoll is how often a sidecar with an MCPServer looks for replicas with a worker.
const replicaPoll = time.Second

// builtinRole says how the built-in workflows change what a sidecar hosts.
type builtinRole struct {
	// present says that there are such workflows, and standsIn that no other replica has a worker.
	present, standsIn bool
}

func (b *Block) workerType() string {
	return reservedactor.Type(b.o.Namespace, b.o.AppID, reservedactor.Worker)
}

// typeWithWorker returns the actor type whose hosts are the replicas with a worker of the app.
func (b *Block) typeWithWorker() string {
	if b.o.MCP != nil && len(b.o.MCP.Names()) > 0 { // Such a sidecar hosts activities even without a worker.
		return b.workerType()
	}
	return b.activityType()
}

// followRole keeps the builtinRole up to date.
func (b *Block) followRole(ctx context.Context) {
	if b.o.MCP == nil {
		return
	}
	for {
		var role builtinRole
		var poll <-chan time.Time
		var err error
		if len(b.o.MCP.Names()) > 0 {
			role.present, poll = b.usable(services) == nil, time.After(replicaPoll)
		}
		if role.present {
			var hosts []placementclient.Host
			hosts, err = b.o.Actors.Placement().Hosts(ctx, b.workerType())
			role.standsIn = !slices.ContainsFunc(hosts, func(h placementclient.Host) bool { return !h.Local })
		}
		if err == nil { // without placement, nobody owns an instance
			b.takeRole(ctx, role)
		}
		select {
		case <-ctx.Done():
			return
		case <-b.o.MCP.Changed():
		case <-poll:
		}
	}
}

func (b *Block) takeRole(ctx context.Context, role builtinRole) {
	b.hosting.Lock()
	defer b.hosting.Unlock()
	if b.builtin != role {
		b.builtin = role
		b.host(ctx)
	}
}

// turnWorkers are the workers as the engine sees them: with the built-in workflows, and chosen by their code.
type turnWorkers struct {
	*workers.Pool
	matcher *matching.Matcher
	builtin *mcpworkflow.Servers
	block   *Block
}

// Changes implements engine.Workers.
func (w turnWorkers) Changes() uint64 { return w.matcher.Changes() }

// RunWorkflow implements engine.Workers.
func (w turnWorkers) RunWorkflow(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	if w.builtin != nil {
		if res := w.builtin.Turn(req); res != nil {
			return res, nil
		}
	}
	res, err := w.matcher.RunWorkflow(ctx, req)
	if err == nil {
		w.block.unmatched.Turn(req, res)
		w.block.noteIdleTurn(req, res)
		w.block.addSpellingHint(ctx, req, res)
		failures.AddCause(req, res)
	}
	if e, ok := errors.AsType[*matching.Error](err); ok && e.Cause == replay.WorkflowMissing {
		e.Detail = w.block.spellingHint(ctx, e.Workflow)
	}
	return res, err
}

// runActivity runs an activity for the activity.Runner: a built-in one in the sidecar, and any other on a worker. It
// blocks until there is a result, and does not change the request. ctx ends only the wait before the activity begins.
//
// A *workers.TooLargeError is permanent, and the caller tries again after other errors. After workers.ErrWorkerGone, the
// activity may have run. Unless onCodeMismatch is fail, a worker that lacks the activity causes an error too.
func (b *Block) runActivity(ctx context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	if b.o.MCP == nil || !mcpworkflow.Reserved(req.GetName()) {
		res, err := b.pool.RunActivity(ctx, req)
		if err == nil {
			b.noteIfMissing(req, res)
			err = b.matcher.CheckActivity(req, res)
		}
		return res, err
	}
	release, err := b.pool.Admit(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	defer release()
	var history []*protos.HistoryEvent
	if instance, err := b.engine.Load(ctx, req.GetWorkflowInstance().GetInstanceId()); err == nil {
		history = instance.History
	} else if !isNotFound(err) {
		return nil, err
	}
	if err := slots.ClaimOf(ctx).Begin(); err != nil {
		return nil, err
	}
	// The call goes on if its instance moves, so that the new owner finds it and does not repeat it.
	var res *protos.ActivityResponse
	err = timeouts.Of(ctx).Do(b.serving, func(ctx context.Context) (err error) {
		if res, err = b.o.MCP.Run(ctx, history, req); err != nil {
			return workers.ErrWorkerGone
		}
		return nil
	})
	return res, err
}
