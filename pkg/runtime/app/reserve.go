package app

import "context"

// Reserve waits and fails as Invoke does before it sends a call. Send the call with InvokeAnyway, and call release
// when it should no longer count towards MaxConcurrency.
func (c *Channel) Reserve(ctx context.Context) (release func(), err error) { return c.admit(ctx) }

type checkKey struct{}

// WithCheck returns a context for a call that can become obsolete while it waits for its turn under MaxConcurrency.
// check runs when it is the call's turn, and its error ends the call. Without that limit, check does not run.
func WithCheck(ctx context.Context, check func() error) context.Context {
	return context.WithValue(ctx, checkKey{}, check)
}

func afterWait(ctx context.Context) error {
	if check, ok := ctx.Value(checkKey{}).(func() error); ok {
		return check()
	}
	return nil
}
