package resiliency

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cel.dev/cel-go/cel"
	"github.com/sony/gobreaker/v2"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/text/celexpr"
)

// Breaker stops the calls of a target that keeps failing. After a pause it lets some calls
// through, to find out whether the target works again.
type Breaker struct {
	*gobreaker.TwoStepCircuitBreaker[struct{}]
	metrics *breakerMetrics
	// open is nil outside "dapr test".
	open *openTime

	// methods is set in the breaker of an app, and app in the breakers of its methods.
	methods *breakerCache
	app     *Breaker
	// last is the result of the last counted call of the app or the method.
	last atomic.Int32
}

// breakerSettings are a declared circuit breaker.
type breakerSettings struct {
	resource, name    string
	maxRequests       uint32
	interval, timeout time.Duration
	trip              string
}

// breakerKey identifies a circuit breaker: each target has its own.
type breakerKey struct {
	target   Target
	settings breakerSettings
	methods  int // how many methods have their own breaker; 0 unless the target is an app
}

func newBreakerSettings(res, name string, declared resource.CircuitBreaker) breakerSettings {
	s := breakerSettings{
		resource: res, name: name, maxRequests: uint32(max(declared.MaxRequests, 1)),
		interval: time.Duration(declared.Interval), timeout: time.Minute, trip: declared.Trip,
	}
	if declared.Timeout != nil {
		s.timeout = time.Duration(*declared.Timeout)
	}
	return s
}

// breaker returns the circuit breaker with the key. An existing one keeps its state.
func (r *Rules) breaker(key breakerKey) *Breaker {
	r.mu.Lock()
	defer r.mu.Unlock()
	if b := r.breakers[key]; b != nil {
		return b
	}
	trip, _ := newTrip(key.settings.trip) // CheckResource reports the error
	b := r.newBreaker(newBreakerMetrics(r.metrics, key), key.target.name, trip)
	if key.methods > 0 {
		b.methods = r.perMethod(b, trip)
	}
	r.breakers[key] = b
	return b
}

// newBreaker returns a closed circuit breaker. The log calls its target by the name.
func (r *Rules) newBreaker(m *breakerMetrics, name string, trip func(gobreaker.Counts) bool) *Breaker {
	key := m.key
	b := &Breaker{metrics: m}
	m.add(b)
	b.TwoStepCircuitBreaker = gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		Name: key.settings.name + "-" + name, MaxRequests: key.settings.maxRequests,
		Interval: key.settings.interval, Timeout: b.followTestClock(r.Hooks, key.settings.timeout), ReadyToTrip: trip,
		IsExcluded: isExcluded,
		OnStateChange: func(name string, from, to gobreaker.State) {
			r.log.Info(fmt.Sprintf("Circuit breaker %q changed state from %s to %s", name, from, to))
			m.changed(b, to)
			if to == gobreaker.StateOpen {
				b.open.begin()
			}
		},
	})
	return b
}

// ErrRefused is in the error of Allow.
var ErrRefused = errors.New("the call was not made, because others have failed before")

// Allow returns an error if the breaker is open. Otherwise the caller makes the call, and then
// calls done with its error.
func (b *Breaker) Allow() (done func(error), err error) {
	admit := b.admit
	if b.app != nil {
		admit = b.admitMethod
	}
	done, state, err := admit()
	b.metrics.called(state)
	return done, err
}

// admit is Allow for this breaker alone, and also returns its state.
func (b *Breaker) admit() (done func(error), state gobreaker.State, err error) {
	state, err = gobreaker.StateOpen, gobreaker.ErrOpenState
	if !b.open.lasts() {
		done, err = b.TwoStepCircuitBreaker.Allow()
		state = b.State()
	}
	if err != nil {
		return nil, state, fmt.Errorf("%w: %w (%s)", ErrRefused, err, b.Name())
	}
	return done, state, nil
}

// errNotCounted is the result of a call that is neither a failure nor a success for a breaker.
var errNotCounted = errors.New("not counted")

func isExcluded(err error) bool {
	return errors.Is(err, errNotCounted) || errors.Is(err, context.Canceled)
}

// ForBreaker returns the result of a call as the circuit breaker counts it. Only a failure of the target that the declared
// retry policy matches is a failure. A caller's mistake and any other response are successes, and any other error is not
// counted.
func (p *Policies) ForBreaker(err error) error {
	switch class := errclass.Of(err); {
	case class == errclass.None, class.BlamesCaller():
		return nil
	case class == errclass.Overload, class == errclass.Canceled:
		return errNotCounted
	case p.matching == nil || p.matching.Retryable == nil || p.matching.Retryable(err):
		return err
	case errclass.StatusOf(err) != 0:
		return nil
	}
	return errNotCounted
}

// tripEnv returns the environment of the conditions that open a breaker.
var tripEnv = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(cel.Variable("requests", cel.IntType), cel.Variable("totalSuccesses", cel.IntType), cel.Variable("totalFailures", cel.IntType),
		cel.Variable("consecutiveSuccesses", cel.IntType), cel.Variable("consecutiveFailures", cel.IntType))
})

// newTrip compiles the condition that opens a breaker. It returns nil for an empty one, which
// means more than 5 failures in a row.
func newTrip(text string) (func(gobreaker.Counts) bool, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil //nolint:nilnil // see above
	}
	env, err := tripEnv()
	if err != nil {
		return nil, err
	}
	program, err := celexpr.Condition(env, text, "consecutiveFailures >= 5")
	if err != nil {
		return nil, err
	}
	return func(c gobreaker.Counts) bool {
		result, _, err := program.Eval(map[string]any{
			"requests": int64(c.Requests), "totalSuccesses": int64(c.TotalSuccesses), "totalFailures": int64(c.TotalFailures),
			"consecutiveSuccesses": int64(c.ConsecutiveSuccesses), "consecutiveFailures": int64(c.ConsecutiveFailures),
		})
		return err == nil && result.Value() == true
	}, nil
}
