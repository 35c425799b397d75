package testops

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Inject adds a fault. It applies to all attempts that begin after Inject has returned. The error wraps ErrInvalid if
// the fault is wrong, or one too many.
func (o *Ops) Inject(ctx context.Context, f testapi.Fault) error {
	if err := f.Validate(); err != nil {
		return invalid("the fault is not valid: %w", err)
	}
	ps, err := o.processes()
	if err != nil {
		return err
	}
	sidecars, err := ps.of(f.App)
	if err != nil && f.Component == "" && f.Kind != testapi.Duplicate && o.isEndpoint(ctx, ps, f.App) {
		err = nil
	}
	if err == nil && f.Component != "" {
		err = o.checkComponent(ctx, sidecars, f)
	}
	if err != nil {
		return err
	}
	err = o.tell(ctx, ps.service, testapi.InjectPath, f)
	if refusal, ok := errors.AsType[testapi.Refusal](err); ok {
		return invalid("the fault is refused: %w", refusal)
	}
	return err
}

func (o *Ops) checkComponent(ctx context.Context, sidecars []testapi.Process, f testapi.Fault) error {
	switch category, err := o.category(ctx, sidecars, f.App, f.Component); {
	case err != nil:
		return err
	case category == "middleware":
		return invalid("the component %s is middleware, which cannot have a fault: name the app instead", f.Component)
	case f.Kind == testapi.Duplicate && category != "pubsub" && category != "bindings":
		return invalid("the component %s has no events to duplicate: name a broker or an input binding", f.Component)
	case f.Name != "" && category != "pubsub":
		return invalid("the component %s is no broker, so it has no topic %.100q: remove the name", f.Component, f.Name)
	}
	return nil
}

// ClearFaults removes all faults. Delays that have begun go on.
func (o *Ops) ClearFaults(ctx context.Context) error {
	ps, err := o.processes()
	if err != nil {
		return err
	}
	return o.tell(ctx, ps.service, testapi.ClearPath, nil)
}

// UnusedFaults returns the faults of the whole run that have never hit, also those that a reset or ClearFaults has removed.
func (o *Ops) UnusedFaults(ctx context.Context) (unused testapi.UnusedFaults, err error) {
	ps, err := o.processes()
	if err != nil {
		return unused, err
	}
	responses, err := ask[testapi.UnusedFaults](ctx, o.world, ps.service, testapi.UnusedPath, nil)
	return responses[0], err
}
