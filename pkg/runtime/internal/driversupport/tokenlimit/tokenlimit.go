// Package tokenlimit passes the max_tokens of a conversation request to the driver, whose interface has no field for it.
package tokenlimit

import "context"

type key struct{}

// With returns a context for a request whose answer has at most limit tokens. 0 means that the request has no limit of its own.
func With(ctx context.Context, limit int) context.Context {
	return context.WithValue(ctx, key{}, limit)
}

// Of returns the limit of a request, or 0.
func Of(ctx context.Context) int {
	limit, _ := ctx.Value(key{}).(int)
	return limit
}
