package slots

import (
	"cmp"
	"context"
)

// Claim identifies the activity for which a sidecar waits for a slot. A reservation has none, because its activity is
// chosen afterwards.
type Claim struct {
	// AppID is the instance's app, unless that is the sidecar's.
	AppID, Instance string
	TaskID          int32
	// Key is the instance's key for per-key limits, if its owner has sent one.
	Key string
	// Wait ends when the activity must stop waiting. Its cause is the error to return.
	Wait context.Context //nolint:containedctx // it ends the waits of a run, but not the run
	// Share gets the permits of the activity, whose rates count from Begin. If it is nil, they count from its admission.
	Share *Share
}

// Begin counts the start of the activity for its rates. Call it when nothing else can keep the activity from running.
func (c Claim) Begin() error {
	if c.Share == nil {
		return nil
	}
	if err := c.Share.Begin(c.Wait); err != nil {
		return cmp.Or(context.Cause(c.Wait), err)
	}
	return nil
}

type claimKey struct{}

// WithClaim returns a context that carries a claim.
func WithClaim(ctx context.Context, c *Claim) context.Context {
	return context.WithValue(ctx, claimKey{}, c)
}

// ClaimOf returns the claim of a context. Without one, the claim has no instance and waits until ctx ends.
func ClaimOf(ctx context.Context) Claim {
	if c, ok := ctx.Value(claimKey{}).(*Claim); ok {
		return *c
	}
	return Claim{Wait: ctx}
}
