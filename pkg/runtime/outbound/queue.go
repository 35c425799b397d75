package outbound

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// WithDriver tells the queue of a component's target about the open driver, which may limit its calls in flight. It
// returns t.
func (t *Target) WithDriver(driver any) *Target {
	t.queue.SetDriver(driver)
	return t
}

// CheckRoom waits until it would be the turn of the request of ctx at the component, and returns an error if the request is
// refused. A request that first calls another component does that beforehand, because no queue refuses a request that
// has had an effect.
func (t *Target) CheckRoom(ctx context.Context) error {
	target := t.under(t.Declared())
	if err := t.queue.Check(ctx, target.limits()); t.hasRefused(err) {
		return err
	}
	return nil // an outage is left to the real call, which policies retry
}

// Responses returns how many calls the server of a component's target has responded to.
func (t *Target) Responses() int { return t.queue.Served() }

// under returns the target with the timeout of declared policies, which may be nil.
func (t *Target) under(p *resiliency.Policies) Target {
	target := *t
	if p == nil {
		return target
	}
	if p.Timeout > 0 {
		target.Timeout = p.Timeout
	}
	target.timeoutIncludesWait = p.Timeout > 0 && (p.Retry == nil || p.Retry.MaxRetries == 0)
	return target
}

func (t *Target) limits() admission.Call {
	if t.timeoutIncludesWait {
		return admission.Call{Timeout: t.Timeout}
	}
	return admission.Call{Timeout: t.Timeout, Patience: admission.MaxWait}
}

// hasRefused reports whether err is a refusal by the target's own queue.
func (t *Target) hasRefused(err error) bool {
	return t.queue != nil && errors.Is(err, admission.ErrBusy)
}

// queued waits in the component's queue, if the target has one, and then calls f with the timeout.
func queued[R any](ctx context.Context, start time.Time, t *Target, f func(context.Context) (R, error)) (R, error) {
	if t.queue == nil {
		return limit(ctx, start, t, f)
	}
	slot, err := t.queue.Acquire(ctx, t.limits())
	if errors.Is(err, admission.ErrSilent) {
		err = fmt.Errorf("%w within %s: %w", ErrTimeout, t.Timeout, err)
	}
	if err != nil {
		return *new(R), err
	}
	if !slot.Fresh || !t.timeoutIncludesWait {
		start = slot.Start
	}
	if t.IgnoresContext && slot.Fresh {
		f = outliving(slot, f)
	}
	result, err := limit(ctx, start, t, f)
	switch class := errclass.Of(err); {
	case err == nil, class.BlamesCaller(), t.isMistake(err):
		slot.Release(true)
	case ctx.Err() != nil, class == errclass.Timeout, errors.Is(err, os.ErrDeadlineExceeded):
		if crowdedOut := slot.Release(false); crowdedOut {
			err = fmt.Errorf("%w, while %w", err, admission.ErrOverloaded)
		}
	default:
		slot.Discard()
	}
	return result, err
}

// outliving returns f for a driver that ignores its context, and so keeps the request in memory after a timeout.
func outliving[R any](slot admission.Slot, f func(context.Context) (R, error)) func(context.Context) (R, error) {
	return func(ctx context.Context) (R, error) {
		defer slot.Outlive(ctx)()
		return f(ctx)
	}
}
