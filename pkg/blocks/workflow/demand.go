package workflow

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

// tablesWait limits how long hasNoHost waits for placement. The call that follows waits longer.
const tablesWait = time.Second

// checkQuota refuses a client's new instance while the namespace is full. Children and the starts of jobs and
// subscriptions do not pass here: they were accepted before, and may be what makes room.
func (b *Block) checkQuota(ctx context.Context) error {
	if why := b.o.Work.Full(ctx); why != "" {
		return apierror.New(starting.code, http.StatusTooManyRequests, codes.ResourceExhausted, "no new workflow instance can start: %s", why)
	}
	return nil
}

// countedWorkers count each turn as the app's work.
type countedWorkers struct {
	engine.Workers
	work *workload.Tracker
}

// RunWorkflow implements engine.Workers.
func (w countedWorkers) RunWorkflow(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	w.work.Begin()
	defer w.work.End()
	return w.Workers.RunWorkflow(ctx, req)
}

// otherAppOf returns the app that has one of the types of workflows, or "" if that is this one.
func (b *Block) otherAppOf(actorType string) string {
	appID, _, _ := reservedactor.Split(b.o.Namespace, actorType)
	if appID == b.o.AppID {
		return ""
	}
	return appID
}

// hasNoHost reports whether placement says that no sidecar hosts a type.
func (b *Block) hasNoHost(ctx context.Context, actorType string) bool {
	ctx, cancel := context.WithTimeout(ctx, tablesWait)
	defer cancel()
	hosts, err := b.o.Actors.Placement().Hosts(ctx, actorType)
	return err == nil && len(hosts) == 0
}

// wakingPlacement wakes the app of an activity that finds no replica.
type wakingPlacement struct {
	*placementclient.Client
	block *Block
}

// Lookup implements activity.Placement.
func (p wakingPlacement) Lookup(ctx context.Context, actorType, id string) (placementclient.Host, error) {
	p.block.o.Work.Touch() // an activity that is recovered follows no turn
	at, err := p.Client.Lookup(ctx, actorType, id)
	if errors.Is(err, placementclient.ErrNoHost) {
		if appID := p.block.otherAppOf(actorType); appID != "" {
			p.block.o.Work.Missed(appID)
		}
	}
	return at, err
}

// wakingActors wake the app for which an instance has a child, an event or a result.
type wakingActors struct {
	*host.Host
	block *Block
}

// Call implements engine.Actors. It asks placement first, because a call without a host fails only after seconds.
func (a wakingActors) Call(ctx context.Context, c host.Call) (*app.Response, error) {
	b := a.block
	appID := b.otherAppOf(c.Type)
	isStep := appID != "" && ctx.Value(clientKey{}) == nil
	if isStep && b.hasNoHost(ctx, c.Type) {
		b.o.Work.Missed(appID)
	}
	return a.Host.Call(ctx, c)
}

// clientKey marks the context of inOtherApp.
type clientKey struct{}

// inOtherApp runs a client's operation on an instance of another app, and first wakes that app if it is asleep. An
// operation that has found the app does not wake it again, so a client that waits for a week keeps no pod.
func (b *Block) inOtherApp(ctx context.Context, appID string, operation func(context.Context) error) error {
	ctx = context.WithValue(ctx, clientKey{}, true)
	actorType := engine.WorkflowType(b.o.Namespace, appID)
	var hold workload.Hold
	var failure error
	for {
		woken := false
		if b.hasNoHost(ctx, actorType) {
			var err error
			target := schedulerapi.WakeTarget{App: schedulerapi.App{AppID: appID}, Workflows: true}
			woken, err = b.o.Work.Await(ctx, &hold, target, func(ctx context.Context) bool { return !b.hasNoHost(ctx, actorType) })
			if err != nil {
				return err
			}
		}
		if failure != nil && !woken {
			return failure
		}
		// The last replica may have left just now. The operation has had no effect then.
		if failure = operation(ctx); !errors.Is(failure, engine.ErrNoWorker) {
			return failure
		}
	}
}
