package workflow

import (
	"context"
	"errors"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/google/uuid"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// The operations in this file are those that all three APIs share.

// need says what an operation needs beside the store.
type need bool

const (
	storeOnly need = false
	// services are placement and the scheduler.
	services need = true
)

// usable returns an error if the sidecar lacks something that an operation needs.
func (b *Block) usable(n need) error {
	if err := b.o.Signer.Err(); err != nil {
		return errNotSetUp("workflows are refused, because %w", err)
	}
	if _, err := b.o.Store.ActorStore(); errors.Is(err, state.ErrNoActorStore) {
		return errNoStore(err)
	}
	switch {
	case n == storeOnly:
	case b.o.Actors.Placement() == nil:
		return errNotSetUp("workflows need placement, but %s", b.o.WhyNoPlacement)
	case b.o.Scheduler == nil:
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
	if n == services {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(b.serving, func() { cancel(errStopping) })()
	}
	return b.explained(ctx, f(ctx))
}

// on is do for an operation on an existing instance.
func (b *Block) on(ctx context.Context, id, metric string, n need, f func(context.Context) error) error {
	if id == "" {
		return errInvalid("ERR_INSTANCE_ID_PROVIDED_MISSING", "no instance ID was provided")
	}
	err := b.do(ctx, metric, n, f)
	if e, ok := errors.AsType[*apierror.Error](err); ok && (e.Code == codeNotSetUp || e.Code == workflowapi.CodeNoWorker) {
		if _, unknown := b.engine.Get(ctx, id); isNotFound(unknown) { // a worker would not help
			return unknown
		}
	}
	return err
}

// create starts an instance. It changes the request, and gives it an id if it has none.
func (b *Block) create(ctx context.Context, req *protos.CreateInstanceRequest) error {
	if req.GetName() == "" {
		return errInvalid("ERR_WORKFLOW_NAME_MISSING", "workflow name is not configured")
	}
	if req.GetInstanceId() == "" {
		req.InstanceId = uuid.NewString()
	}
	if md, ok := metadata.FromIncomingContext(ctx); ok {
		ctx = tracing.NewContext(ctx, tracing.FromMetadata(md))
	}
	return b.do(ctx, observe.Create, services, func(ctx context.Context) error {
		end := b.observer.Creating(ctx, req)
		err := b.engine.Create(ctx, req)
		end(err)
		return err
	})
}

func (b *Block) get(ctx context.Context, id string) (s *protos.WorkflowState, err error) {
	err = b.on(ctx, id, observe.Get, storeOnly, func(ctx context.Context) (err error) {
		s, err = b.engine.Get(ctx, id)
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
	return b.on(ctx, req.GetInstanceId(), observe.AddEvent, services, func(ctx context.Context) error { return b.engine.Raise(ctx, req) })
}

func (b *Block) suspend(ctx context.Context, req *protos.SuspendRequest) error {
	return b.on(ctx, req.GetInstanceId(), observe.AddEvent, services, func(ctx context.Context) error { return b.engine.Suspend(ctx, req) })
}

func (b *Block) resume(ctx context.Context, req *protos.ResumeRequest) error {
	return b.on(ctx, req.GetInstanceId(), observe.AddEvent, services, func(ctx context.Context) error { return b.engine.Resume(ctx, req) })
}

// terminateByForce also ends a stalled instance, which Dapr's APIs refuse to do.
func (b *Block) terminateByForce(ctx context.Context, req *protos.TerminateRequest) error {
	return b.on(ctx, req.GetInstanceId(), observe.AddEvent, services, func(ctx context.Context) error { return b.engine.TerminateByForce(ctx, req) })
}

func (b *Block) terminate(ctx context.Context, req *protos.TerminateRequest) error {
	return b.on(ctx, req.GetInstanceId(), observe.AddEvent, services, func(ctx context.Context) error { return b.engine.Terminate(ctx, req) })
}

// purge returns how many instances it has deleted.
func (b *Block) purge(ctx context.Context, id string, o engine.PurgeOptions) (count int, err error) {
	err = b.on(ctx, id, observe.Purge, services, func(ctx context.Context) (err error) {
		count, err = b.engine.Purge(ctx, id, o)
		return err
	})
	return count, err
}

// rerun returns the id of the new instance.
func (b *Block) rerun(ctx context.Context, req *protos.RerunWorkflowFromEventRequest) (id string, err error) {
	err = b.do(ctx, "", services, func(ctx context.Context) (err error) {
		id, err = b.engine.Rerun(ctx, req)
		return err
	})
	return id, err
}
