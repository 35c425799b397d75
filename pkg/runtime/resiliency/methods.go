package resiliency

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sony/gobreaker/v2"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// methodBreakers is how many methods of an app have their own circuit breaker, unless the target says otherwise.
const methodBreakers = 100

// The values of Breaker.last.
const (
	untried int32 = iota
	working
	failing
)

// ForMethod returns the policies for calls of a method of an app or an HTTP endpoint, or nil if there are none. They
// come from the app, but the circuit breaker is the method's own. It also refuses calls while the whole app is down.
func (r *Rules) ForMethod(app, method string) *Policies {
	p := r.For(ToApp(app))
	if p == nil || p.Breaker == nil {
		return p
	}
	own := *p
	own.Breaker = p.Breaker.methods.of(strings.TrimPrefix(method, "/"))
	if p.Retry != nil && r.Hooks != nil {
		retry := *p.Retry
		retry.Wait = quick(p.matching.Wait, p.Breaker, own.Breaker)
		own.Retry = &retry
	}
	return &own
}

// perMethod returns the circuit breakers for the methods of an app.
func (r *Rules) perMethod(app *Breaker, trip func(gobreaker.Counts) bool) *breakerCache {
	key := app.metrics.key
	return newBreakerCache(key.methods, func(method string) *Breaker {
		b := r.newBreaker(app.metrics, fmt.Sprintf("%s/%.100s", key.target.name, method), trip)
		b.app = app
		return b
	})
}

// admitMethod is admit for the breaker of a method, together with that of its app. Paths often contain IDs, so no
// method's breaker may ever see enough failures to notice that the app is down.
func (b *Breaker) admitMethod() (func(error), gobreaker.State, error) {
	methodDone, state, err := b.admit()
	if err != nil {
		return nil, state, err
	}
	appDone, appState, err := b.app.admit()
	switch {
	case err == nil:
		state = max(state, appState)
	case b.last.Load() == working: // one broken route, such as /reports/{id}, may have opened the app's breaker
		appDone = func(error) {}
	default:
		methodDone(errNotCounted)
		return nil, appState, err
	}
	return func(err error) {
		forMethod, forApp := b.attribute(err)
		methodDone(forMethod)
		appDone(forApp)
	}, state, nil
}

// attribute returns how the result of a call counts for its method and for the whole app.
func (b *Breaker) attribute(err error) (forMethod, forApp error) {
	if isExcluded(err) {
		return err, err
	}
	result := working
	if err != nil {
		result = failing
	}
	methodBefore := b.last.Swap(result)
	appBefore := b.app.last.Swap(result)
	spreads := methodBefore != failing && appBefore == failing
	switch {
	case errors.Is(err, errclass.NotSent):
		return errNotCounted, err
	case err == nil, spreads:
		return err, err
	}
	return err, errNotCounted
}
