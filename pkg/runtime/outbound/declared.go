package outbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// response is a result whose status can indicate a failure, although the call returned no
// error. Its body may still be streaming.
type response interface {
	// Failure returns the status of a failed call, and 0 otherwise.
	Failure() int
	Close() error
}

// callDeclared is Call with policies that the user has declared.
func callDeclared[R any](ctx context.Context, t *Target, p *resiliency.Policies, operation int, f func(context.Context) (R, error)) (R, error) {
	target := t.under(p)
	if _, ok := any(*new(R)).(response); ok && target.Timeout > 0 {
		f = untilResponse(target.Timeout, f)
		target.Timeout = 0
	}
	var result R
	var last response // the failed response of the last attempt
	var final error
	once := func(ctx context.Context) (err error) {
		if last != nil {
			_ = last.Close() // the next attempt replaces it
			last = nil
		}
		if p.Breaker != nil {
			done, refusal := p.Breaker.Allow()
			if refusal != nil {
				return refusal
			}
			defer func() { done(p.ForBreaker(orCanceled(ctx, err))) }()
		}
		result, err = attempt(ctx, &target, operation, f)
		if t.isMistake(err) {
			final = err
			return nil
		}
		if a, ok := any(result).(response); ok && err == nil && a.Failure() != 0 {
			last = a
			return resiliency.StatusError(a.Failure())
		}
		return err
	}
	builtIn := t.Retry
	if p.BuiltIn != nil && builtIn.MaxRetries != 0 {
		builtIn.MaxRetries, builtIn.Wait = p.BuiltIn.MaxRetries, p.BuiltIn.Wait
	}
	policies := []resiliency.Policy{builtIn}
	if p.Retry != nil {
		policies = []resiliency.Policy{*p.Retry, builtIn}
	}
	err := resiliency.Do(ctx, policies[0], func(ctx context.Context) error {
		err := once(ctx)
		if t.hasRefused(err) {
			final = err
			return nil
		}
		return err
	}, policies[1:]...)
	if last != nil || final != nil {
		return result, final
	}
	if err == nil {
		p.Recovery.Succeeded()
	}
	return result, err
}

// orCanceled replaces the error of a call whose caller has left. gRPC and many drivers report that in their own words.
func orCanceled(ctx context.Context, err error) error {
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return err
}

// untilResponse limits the time until f returns. The body of the response may take longer, so
// the context of f ends with the caller's context.
func untilResponse[R any](limit time.Duration, f func(context.Context) (R, error)) func(context.Context) (R, error) {
	return func(ctx context.Context) (R, error) {
		timed, cancel := context.WithCancelCause(ctx)
		timer := time.AfterFunc(limit, func() { cancel(ErrTimeout) })
		result, err := f(timed)
		if timer.Stop() {
			return result, err
		}
		if a, ok := any(result).(response); ok && err == nil {
			_ = a.Close() // it came too late
		}
		if ctx.Err() != nil {
			return *new(R), ctx.Err()
		}
		return *new(R), fmt.Errorf("%w within %s", ErrTimeout, limit)
	}
}
