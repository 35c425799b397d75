// Package resiliency decides how long a call may take, when it is repeated after a failure, and
// when it is not made because its target keeps failing.
package resiliency

import (
	"context"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Policy says when to retry a failed call. The zero value never retries.
type Policy struct {
	// Name appears in metrics and logs.
	Name string
	// MaxRetries is the number of retries after the first attempt. A negative number
	// means no limit.
	MaxRetries int
	// Wait returns how long to wait before a retry. Nil means no wait.
	Wait Wait
	// Retryable reports whether to retry after the error. Nil means always.
	Retryable func(error) bool
	// OnRetry, when set, is called before each pause.
	OnRetry func(err error, pause time.Duration)
}

// Persistent is the policy for calls that must succeed at some time.
var Persistent = Policy{MaxRetries: -1, Wait: backoff.Persistent}

// Wait returns how long to wait before a retry. The first retry has the number 1.
type Wait func(retry int) time.Duration

// Constant returns a Wait that is always d.
func Constant(d time.Duration) Wait { return func(int) time.Duration { return d } }

// Exponential returns a Wait that starts at initial and grows by half each time, up
// to limit. Each wait is randomly up to 50% shorter or longer, so that clients that
// failed together do not all retry together.
func Exponential(initial, limit time.Duration) Wait {
	return func(retry int) time.Duration { return backoff.Exponential(initial, limit, retry) }
}

// Do calls f until it succeeds, no policy allows a retry or ctx ends. It returns the last error
// of f, also if ctx ends. The retries of several policies add up, and never multiply: the first
// policy that allows it repeats a failure. A pause is at least as long as RetryAfter says. If that is
// more than a minute, there is no retry.
func Do(ctx context.Context, p Policy, f func(context.Context) error, more ...Policy) error {
	retries := make([]int, 1+len(more)) // of each policy
	for {
		err := f(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		pause := RetryAfter(err)
		if pause > longestPause {
			return err
		}
		next, i := p, 0
		for !next.allows(retries[i], err) {
			if i == len(more) {
				return err
			}
			next = more[i]
			i++
		}
		retries[i]++
		if next.Wait != nil {
			pause = max(pause, next.Wait(retries[i]))
		}
		if next.OnRetry != nil {
			next.OnRetry(err, pause)
		}
		if pause > 0 && !backoff.Sleep(ctx, pause) {
			return err
		}
	}
}

// RetryAfter returns how long the target has asked to wait before the next call, or 0. An error says
// that with a method of the same name.
func RetryAfter(err error) time.Duration {
	var asked interface{ RetryAfter() time.Duration }
	if errors.As(err, &asked) {
		return asked.RetryAfter()
	}
	return 0
}

// Forbids reports whether the policy allows not even one retry after an error. A nil policy forbids nothing.
func (p *Policy) Forbids(err error) bool { return p != nil && !p.allows(0, err) }

// allows reports whether another retry may follow after the given number of retries.
func (p *Policy) allows(retries int, err error) bool {
	return (p.MaxRetries < 0 || retries < p.MaxRetries) && (p.Retryable == nil || p.Retryable(err))
}
