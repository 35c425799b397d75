package outbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// maxPatience limits how far declared retries extend the wait of a request in a component's queue.
const maxPatience = time.Minute

// WithDriver tells the queue of a component's target about the open driver, which may limit its calls in flight. It
// returns t.
func (t *Target) WithDriver(driver any) *Target {
	t.queue.SetDriver(driver)
	return t
}

// CheckRoom returns an error if the component would refuse the request of ctx at once. A request that first calls
// another component asks beforehand, because no queue refuses a request that has had an effect.
func (t *Target) CheckRoom(ctx context.Context) error {
	target := t.under(t.Declared())
	return t.queue.Check(ctx, target.limits())
}

// under returns the target with the timeout and the patience of declared policies, which may be nil.
func (t *Target) under(p *resiliency.Policies) Target {
	target := *t
	if p == nil {
		return target
	}
	if p.Timeout > 0 {
		target.Timeout = p.Timeout
	}
	if p.Retry != nil {
		target.retries = p.Retry.MaxRetries
	}
	target.timeoutIncludesWait = p.Timeout > 0 && target.retries == 0
	return target
}

// limits returns the time limits of an attempt that begins now. A refusal is not retried. Instead, a request waits for as
// long as all its declared attempts could have waited.
func (t *Target) limits() admission.Call {
	call := admission.Call{Timeout: t.Timeout, Patience: t.Timeout}
	switch {
	case t.timeoutIncludesWait:
		call.Deadline = time.Now().Add(t.Timeout)
	case t.Timeout == 0 || t.Timeout >= maxPatience:
	case t.retries < 0 || time.Duration(t.retries) >= maxPatience/t.Timeout:
		call.Patience = maxPatience
	default:
		call.Patience *= time.Duration(t.retries + 1)
	}
	return call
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
	responded := err == nil || ctx.Err() == nil && !errors.Is(err, ErrTimeout)
	if crowdedOut := slot.Release(responded); crowdedOut {
		err = fmt.Errorf("%w, while %w", err, admission.ErrOverloaded)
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
