package sidecar

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// The operations of the API that the targets of a Subscription stand for. A gRPC method may append its version.
const (
	invokeActor   = "InvokeActor"
	startWorkflow = "StartWorkflow"
	raiseEvent    = "RaiseEventWorkflow"
)

// targets implements events.Routes. A rule or a job reaches only what the Configuration's lists let the app call itself.
type targets struct {
	// The sidecar sets these before any event arrives.
	events.Workflows
	invoke func(context.Context, events.Call) error

	// allowed has the operations that the API offers in some protocol and version.
	allowed atomic.Pointer[map[string]bool]
}

// apply follows a change of the Configuration's lists.
func (t *targets) apply(filter apifilter.Filter, blocks []block.Block) {
	allowed := make(map[string]bool)
	for _, r := range routes(blocks) {
		allowed[r.Name] = allowed[r.Name] || filter.Allows(r.Operation())
	}
	for _, m := range methods(blocks) {
		for name, op := range m.Operations() {
			name = strings.TrimSuffix(strings.TrimSuffix(name, "Alpha1"), "Beta1")
			allowed[name] = allowed[name] || filter.Allows(op)
		}
	}
	t.allowed.Store(&allowed)
}

func (t *targets) check(operation string) error {
	if (*t.allowed.Load())[operation] {
		return nil
	}
	return fmt.Errorf("the Configuration's spec.api does not allow %s: allow it, or remove the rule or job", operation)
}

// Check implements events.Routes.
func (t *targets) Check() error { return cmp.Or(t.check(startWorkflow), t.Workflows.Check()) }

// Start implements events.Routes.
func (t *targets) Start(ctx context.Context, s events.Start) error {
	if err := t.check(startWorkflow); err != nil {
		return err
	}
	return t.Workflows.Start(ctx, s)
}

// Raise implements events.Routes.
func (t *targets) Raise(ctx context.Context, e events.Event) error {
	if err := t.check(raiseEvent); err != nil {
		return err
	}
	if err := t.check(startWorkflow); err != nil && e.OrStart != "" {
		return err
	}
	return t.Workflows.Raise(ctx, e)
}

// Invoke implements events.Routes.
func (t *targets) Invoke(ctx context.Context, c events.Call) error {
	if err := t.check(invokeActor); err != nil {
		return err
	}
	return t.invoke(ctx, c)
}
