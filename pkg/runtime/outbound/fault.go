package outbound

import (
	"context"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// Inject returns the Target.Fault for a site, which is nil outside "dapr test". Policies see the error of an app as
// a response with its status.
func Inject(hooks testhooks.Hooks, at testapi.Site) func(context.Context) error {
	if hooks == nil {
		return nil
	}
	return func(ctx context.Context) error {
		err := hooks.Disturb(ctx, at)
		if status, ok := errors.AsType[testapi.Injected](err); ok && at.Component == "" {
			return fmt.Errorf("%w: %w", err, resiliency.StatusError(status))
		}
		return err
	}
}

// hooksOf returns the hooks of rules, which may be nil.
func hooksOf(rules *resiliency.Rules) testhooks.Hooks {
	if rules == nil {
		return nil
	}
	return rules.Hooks
}

// afterFault returns a function that calls f only if fault has succeeded.
func afterFault[R any](fault func(context.Context) error, f func(context.Context) (R, error)) func(context.Context) (R, error) {
	return func(ctx context.Context) (R, error) {
		if err := fault(ctx); err != nil {
			return *new(R), err
		}
		return f(ctx)
	}
}
