// Package testops injects faults into the processes of "dapr test", reads what has happened in them, fills their
// configuration stores, and resets them.
package testops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// ErrInvalid is in the error for wrong input, such as an unknown app. Nothing has changed after it.
var ErrInvalid = errors.New("wrong input")

// invalidError is ErrInvalid with a text of its own.
type invalidError struct{ error }

func (invalidError) Is(target error) bool { return target == ErrInvalid }

func invalid(format string, args ...any) error { return invalidError{fmt.Errorf(format, args...)} }

// Ops are the operations on a world. It is safe for concurrent use.
type Ops struct {
	world *testapi.World
	clock *testclock.Clock
}

// New returns the operations on a world with its clock.
func New(w *testapi.World, c *testclock.Clock) *Ops { return &Ops{world: w, clock: c} }

// processes lists the running processes of a world.
type processes struct{ sidecars, service []testapi.Process }

func (o *Ops) processes() (processes, error) {
	var ps processes
	all, err := o.world.Processes()
	for _, p := range all {
		if p.AppID == "" {
			ps.service = append(ps.service, p)
		} else {
			ps.sidecars = append(ps.sidecars, p)
		}
	}
	if err == nil && len(ps.service) == 0 {
		err = errors.New("the local service of the test run has ended")
	}
	return ps, err
}

// ask calls a route of some processes at once, and returns their responses in the same order.
func ask[Out any](ctx context.Context, w *testapi.World, all []testapi.Process, path string, in any) ([]Out, error) {
	responses, errs := make([]Out, len(all)), make([]error, len(all))
	testapi.Each(ctx, all, func(ctx context.Context, i int, p testapi.Process) {
		if err := w.Call(ctx, p, path, in, &responses[i]); err != nil {
			errs[i] = fmt.Errorf("%s: %w", p, err)
		}
	})
	return responses, errors.Join(errs...)
}

// tell is ask for a route without a response.
func (o *Ops) tell(ctx context.Context, all []testapi.Process, path string, in any) error {
	_, err := ask[struct{}](ctx, o.world, all, path, in)
	return err
}

// of returns the sidecars of an app, or all for "".
func (ps processes) of(app string) ([]testapi.Process, error) {
	if app == "" {
		return ps.sidecars, nil
	}
	byApp := make(map[string][]testapi.Process)
	for _, p := range ps.sidecars {
		byApp[p.AppID] = append(byApp[p.AppID], p)
	}
	if byApp[app] == nil {
		return nil, invalid("the app %.100q does not run in this test; the apps are: %s", app, names(byApp))
	}
	return byApp[app], nil
}

// category returns that of a component of the sidecars, such as "state". app names them in the error, and may be empty.
func (o *Ops) category(ctx context.Context, sidecars []testapi.Process, app, component string) (string, error) {
	responses, err := ask[map[string]string](ctx, o.world, sidecars, testapi.ComponentsPath, nil)
	if err != nil {
		return "", err
	}
	all := make(map[string]string)
	for _, a := range responses {
		maps.Copy(all, a)
	}
	switch category := all[component]; {
	case category != "":
		return category, nil
	case app != "":
		return "", invalid("the app %s has no component %.100q; its components are: %s", app, component, names(all))
	}
	return "", invalid("no app has the component %.100q; the components are: %s", component, names(all))
}

func names[V any](all map[string]V) string {
	if len(all) == 0 {
		return "none"
	}
	return strings.Join(slices.Sorted(maps.Keys(all)), ", ")
}
