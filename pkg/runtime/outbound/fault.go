package outbound

import (
	"context"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// Faults returns the Target.Fault for a site, which is nil outside "dapr test". Policies see the error of an app as
// an answer with its status.
func Faults(test *testapi.Mode, at testapi.Site) func(context.Context) error {
	if test == nil {
		return nil
	}
	return func(ctx context.Context) error {
		err := test.Disturb(ctx, at)
		if status, ok := errors.AsType[testapi.Injected](err); ok && at.Component == "" {
			return fmt.Errorf("%w: %w", err, resiliency.StatusError(status))
		}
		return err
	}
}

// behind returns a function that calls f only if fault has succeeded.
func behind[R any](fault func(context.Context) error, f func(context.Context) (R, error)) func(context.Context) (R, error) {
	return func(ctx context.Context) (R, error) {
		if err := fault(ctx); err != nil {
			return *new(R), err
		}
		return f(ctx)
	}
}
