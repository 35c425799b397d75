package modelapi

import "context"

type tokenLimitKey struct{}

// WithTokenLimit returns a context for a request whose response has at most limit tokens. 0 means that the request has no limit of its own.
func WithTokenLimit(ctx context.Context, limit int) context.Context {
	return context.WithValue(ctx, tokenLimitKey{}, limit)
}

// TokenLimit returns the limit of a request, or 0.
func TokenLimit(ctx context.Context) int {
	limit, _ := ctx.Value(tokenLimitKey{}).(int)
	return limit
}
