package events

import (
	"context"
	"net/http"
)

// Routes reaches every target that a rule of a Subscription can name. It is safe for concurrent use.
type Routes interface {
	Workflows
	// Invoke calls a method of an actor of any app, as the app's own call would. It blocks until the actor has responded
	// or ctx ends, and returns nil if the method has succeeded.
	Invoke(ctx context.Context, c Call) error
}

// Call is the call of an actor's method.
type Call struct {
	Type, ID, Method string
	// Header has the trace context. Invoke may change it.
	Header http.Header
	// Input is JSON, or empty for none.
	Input []byte
}
