package workflow

import (
	"context"
	"errors"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/google/uuid"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// The operations in this file are those that all three APIs share.

// need says what an operation needs of this sidecar.
type need struct {
	// services are placement and the scheduler, beside the store.
	services bool
	// owner says that the sidecar becomes a temporary host if the instances have no owner.
	owner bool
	// otherApp is the app that has the instance, unless that is this one. Such an operation needs only placement.
	otherApp string
}

var (
	storeOnly = need{}
	services  = need{services: true, owner: true}
	// ownerOptional is for an operation that calls an owner only if there is one.
	ownerOptional = need{services: true}
)

// usable returns an error if the sidecar lacks something that an operation needs.
func (b *Block) usable(n need) error {
	if n.otherApp == "" {
		if err := b.o.Signer.Err(); err != nil {
			return errNotSetUp("workflows are refused, because %w", err)
		}
		switch _, err := b.o.Store.ActorStore(); {
		case errors.Is(err, state.ErrNoActorStore):
			return errNoStore(err)
		case errors.Is(err, state.ErrImporting):
			return errNotSetUp("workflows wait, because %w", err)
		}
	}
	switch {
	case n == storeOnly:
	case b.o.Actors.Placement() == nil:
		return errNotSetUp("workflows need placement, but %s", b.o.WhyNoPlacement)
	case n.services && b.o.Scheduler == nil:
		return errNotSetUp("workflows need a scheduler, but %s", b.o.WhyNoScheduler)
	}
	return nil
}

// do runs an operation, and counts it unless metric is empty. The servers wait for running calls when the sidecar
// ends, so Leave cancels those that may wait for a worker.
func (b *Block) do(ctx context.Context, metric string, n need, f func(context.Context) error) (err error) {
	if metric != "" {
		defer func(began time.Time) { b.observer.Operation(metric, began, err) }(time.Now())
	}
	if err := b.usable(n); err != nil {
		return err
	}
	if n != storeOnly {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(b.serving, func() { cancel(errStopping) })()
	}
	if n.otherApp != "" {
		return explained(ctx, n.otherApp, b.inOtherApp(ctx, n.otherApp, f))
	}
	if n.owner {
		b.awaitOwner(ctx)
	}
	return explained(ctx, b.o.AppID, b.blameUnreadyApp(f(ctx)))
}

// on is do for an operation on an existing instance.
func (b *Block) on(ctx context.Context, id, metric string, n need, f func(context.Context) error) error {
	if id == "" {
		return errInvalid("ERR_INSTANCE_ID_PROVIDED_MISSING", "no instance ID was provided")
	}
	err := b.do(ctx, metric, n, f)
	if e, ok := errors.AsType[*apierror.Error](err); ok && n.otherApp == "" && (e.Code == codeNotSetUp || e.Code == workflowapi.CodeNoWorker) {
		if _, unknown := b.engine.Get(ctx, id); isNotFound(unknown) { // a worker would not help
			return unknown
		}
	}
	return err
}

// instanceRequest is a request about an existing instance, which may name another app.
type instanceRequest interface {
	proto.Message
	GetInstanceId() string
}

// about is on for a request. own is what that needs if it is about this app.
func (b *Block) about(ctx context.Context, req instanceRequest, metric string, own need, f func(context.Context) error) error {
	n, err := b.needFor(req, own)
	if err != nil {
		return err
	}
	return b.on(ctx, req.GetInstanceId(), metric, n, f)
}

// create starts an instance. It changes the request, and gives it an id if it has none.
func (b *Block) create(ctx context.Context, req *protos.CreateInstanceRequest) error {
	if req.GetName() == "" {
		return errInvalid("ERR_WORKFLOW_NAME_MISSING", "workflow name is not configured")
	}
	n, err := b.needFor(req, services)
	if err != nil {
		return err
	}
	if req.GetInstanceId() == "" {
		req.InstanceId = uuid.NewString()
	}
	if md, ok := metadata.FromIncomingContext(ctx); ok {
		ctx = tracing.NewContext(ctx, tracing.FromMetadata(md))
	}
	if err := b.checkQuota(ctx); err != nil {
		return err
	}
	return b.do(ctx, observe.Create, n, func(ctx context.Context) error {
		end := b.observer.Creating(ctx, req)
		err := b.engine.Create(ctx, req)
		end(err)
		return err
	})
}

func (b *Block) get(ctx context.Context, req *protos.GetInstanceRequest) (s *protos.WorkflowState, err error) {
	err = b.about(ctx, req, observe.Get, storeOnly, func(ctx context.Context) (err error) {
		s, err = b.engine.Describe(ctx, req, engine.AtOnce)
		if errors.As(err, new(record.DecryptError)) { // The error of another app has lost its type.
			if s = b.stalledByKey(ctx, req.GetInstanceId()); s != nil {
				return nil
			}
		}
		return err
	})
	return s, err
}

func (b *Block) load(ctx context.Context, id string) (instance *record.Instance, err error) {
	err = b.on(ctx, id, "", storeOnly, func(ctx context.Context) (err error) {
		instance, err = b.engine.Load(ctx, id)
		return err
	})
	return instance, err
}

func (b *Block) raise(ctx context.Context, req *protos.RaiseEventRequest) error {
	if req.GetName() == "" && req.GetInstanceId() != "" {
		return errInvalid("ERR_WORKFLOW_EVENT_NAME_MISSING", "missing workflow event name")
	}
	if md, _ := metadata.FromIncomingContext(ctx); len(md[orStartKey]) > 0 {
		return b.raiseOrStart(tracing.NewContext(ctx, tracing.FromMetadata(md)), req, orStartOf(md))
	}
	return b.about(ctx, req, observe.AddEvent, services, func(ctx context.Context) error { return b.engine.Raise(ctx, req) })
}

func (b *Block) suspend(ctx context.Context, req *protos.SuspendRequest) error {
	return b.about(ctx, req, observe.AddEvent, services, func(ctx context.Context) error { return b.engine.Suspend(ctx, req) })
}

func (b *Block) resume(ctx context.Context, req *protos.ResumeRequest) error {
	return b.about(ctx, req, observe.AddEvent, services, func(ctx context.Context) error { return b.engine.Resume(ctx, req) })
}

// terminateByForce also ends a stalled instance, which Dapr's APIs refuse to do.
func (b *Block) terminateByForce(ctx context.Context, req *protos.TerminateRequest) error {
	return b.about(ctx, req, observe.AddEvent, services, func(ctx context.Context) error { return b.engine.TerminateByForce(ctx, req) })
}

func (b *Block) terminate(ctx context.Context, req *protos.TerminateRequest) error {
	return b.about(ctx, req, observe.AddEvent, services, func(ctx context.Context) error { return b.engine.Terminate(ctx, req) })
}

// purge returns how many instances it has deleted.
func (b *Block) purge(ctx context.Context, req *protos.PurgeInstancesRequest) (count int, err error) {
	err = b.about(ctx, req, observe.Purge, need{services: true, owner: !req.GetForce()}, func(ctx context.Context) (err error) {
		count, err = b.engine.PurgeInstance(ctx, req)
		if err != nil && req.GetForce() {
			if purged := b.purgeUndecryptable(ctx, req); purged {
				count, err = 1, nil
			}
		}
		return err
	})
	return count, err
}

// rerun returns the id of the new instance.
func (b *Block) rerun(ctx context.Context, req *protos.RerunWorkflowFromEventRequest) (id string, err error) {
	n, err := b.needFor(req, services)
	if err != nil {
		return "", err
	}
	if err := b.checkQuota(ctx); err != nil {
		return "", err
	}
	err = b.do(ctx, "", n, func(ctx context.Context) (err error) {
		id, err = b.engine.Rerun(ctx, req)
		return err
	})
	return id, err
}
