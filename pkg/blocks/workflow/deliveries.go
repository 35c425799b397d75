package workflow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// deliveryTimeout limits a call of a events.Workflows.
const deliveryTimeout = 30 * time.Second

// workerWait is how long a delivery waits for a worker before it returns to its source.
const workerWait = 5 * time.Second

// Target returns the way in for the events of subscriptions and the firings of jobs.
func (b *Block) Target() events.Workflows { return deliveries{b} }

type deliveries struct{ block *Block }

// Start implements events.Workflows.
func (d deliveries) Start(ctx context.Context, s events.Start) error {
	b := d.block
	input, err := d.inputOf(s.Workflow, s.Input)
	if err != nil {
		return err
	}
	req := &protos.CreateInstanceRequest{InstanceId: s.InstanceID, Name: s.Workflow, Input: input}
	if s.Series != "" {
		if err := d.deliver(ctx, "", func(ctx context.Context) error { return b.joinSeries(ctx, s) }); err != nil {
			return err
		}
	}
	return d.deliver(ctx, observe.Create, func(ctx context.Context) error {
		end := b.observer.Creating(ctx, req)
		effect, err := b.engine.DeliverStart(ctx, req, s.Key)
		end(err)
		if err != nil || s.Key == "" {
			return err
		}
		return errOfEffect(effect, s.InstanceID)
	})
}

// Raise implements events.Workflows.
func (d deliveries) Raise(ctx context.Context, e events.Event) error {
	input, err := d.inputOf(e.Name, e.Input)
	if err != nil {
		return err
	}
	req := &protos.RaiseEventRequest{InstanceId: e.InstanceID, Name: e.Name, Input: input}
	send := func(ctx context.Context) (engine.Effect, error) { return d.block.engine.DeliverEvent(ctx, req, e.Key) }
	if e.OrStart != "" {
		start, err := d.block.startFor(ctx, req, e.OrStart, e.StartInput)
		if err != nil {
			return fmt.Errorf("%w: %w", events.ErrRefused, err)
		}
		send = func(ctx context.Context) (engine.Effect, error) {
			return engine.Stored, d.block.engine.RaiseOrStart(ctx, req, start, e.Key)
		}
	}
	return d.deliver(ctx, observe.AddEvent, func(ctx context.Context) error {
		effect, err := send(ctx)
		if status.Code(err) == codes.ResourceExhausted && !admission.IsBusy(err) {
			return fmt.Errorf("%w: %s", events.ErrBacklog, status.Convert(err).Message())
		}
		if err != nil {
			return err
		}
		return errOfEffect(effect, e.InstanceID)
	})
}

// errOfEffect returns the error for a new event that has no effect, and otherwise nil.
func errOfEffect(effect engine.Effect, id string) error {
	switch effect {
	case engine.AfterEnd:
		return fmt.Errorf("%w: %.200s takes no new event; use another id, or purge the instance to start it again", events.ErrEnded, id)
	case engine.AlreadyRunning:
		return fmt.Errorf("%w: %.200s goes on with its first input", events.ErrRunning, id)
	}
	return nil
}

// Check implements events.Workflows.
func (d deliveries) Check() error { return d.block.usable(services) }

// inputOf returns the input for a request. It refuses one that no worker could get, which would stall the instance.
func (d deliveries) inputOf(name string, input []byte) (*wrapperspb.StringValue, error) {
	if name == "" {
		return nil, fmt.Errorf("%w: the name of the workflow or event is empty", events.ErrRefused)
	}
	if limit := d.block.pool.MaxPayload(); len(input) > limit {
		return nil, fmt.Errorf("%w: the input has %d bytes, and a workflow takes at most %d: pass less, or raise --max-body-size", events.ErrRefused, len(input), limit)
	}
	var value *wrapperspb.StringValue
	if len(input) > 0 {
		value = wrapperspb.String(string(input))
	}
	if err := checkText("input", value.GetValue()); err != nil {
		return nil, fmt.Errorf("%w: %w", events.ErrRefused, err)
	}
	return value, nil
}

// awaitWorker keeps an event or a firing at its source, which has stored it, while the app has no worker. At a temporary
// host, an event for a child that its parent has yet to start would use up its retries.
func (d deliveries) awaitWorker(ctx context.Context) error {
	b := d.block
	if !b.noWorker(ctx) {
		return nil
	}
	b.awaitHost(ctx, b.activityType(), workerWait)
	if b.noWorker(ctx) {
		return engine.ErrNoWorker
	}
	return nil
}

// deliver runs an operation, and gives its error the meaning that package events has for it.
func (d deliveries) deliver(ctx context.Context, metric string, operation func(context.Context) error) error {
	// The app has work even if its worker has yet to connect.
	d.block.o.Work.Touch()
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	var cause error
	err := d.block.do(ctx, metric, ownerOptional, func(ctx context.Context) error {
		if cause = d.awaitWorker(ctx); cause != nil {
			return cause
		}
		cause = operation(ctx)
		return cause
	})
	switch code := status.Code(cause); {
	case err == nil, errors.Is(err, events.ErrOverlap), errors.Is(err, events.ErrBacklog), events.DropReasonOf(err) != "":
		return err
	case admission.IsBusy(cause):
		return cause
	case code == codes.NotFound:
		return fmt.Errorf("%w: %s", events.ErrNoInstance, status.Convert(cause).Message())
	case failures.PermanentFromInstance(cause), failures.PermanentFromStore(cause):
		return fmt.Errorf("%w: %s", events.ErrRefused, status.Convert(cause).Message())
	case code == codes.ResourceExhausted, code == codes.FailedPrecondition:
		// Only this instance has the problem, so it must not hold up the events of others for ever.
		return fmt.Errorf("%w: %s", events.ErrInstance, status.Convert(cause).Message())
	}
	d.block.outages.noteFailure()
	if cause == nil || errors.Is(cause, engine.ErrNoWorker) || errors.Is(cause, placementclient.ErrNoPlacement) {
		return fmt.Errorf("%w: %w", events.ErrUnavailable, err)
	}
	// A failure of the store or of the owner does not say how many instances it concerns.
	return fmt.Errorf("%w: %w", events.ErrBlocked, err)
}
