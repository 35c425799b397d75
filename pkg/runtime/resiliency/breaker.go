package resiliency

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/cel-go/cel"
	"github.com/sony/gobreaker/v2"

	"github.com/hyperdapr/dapr/pkg/internal/settings/celexpr"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/admission"
)

// Breaker stops the calls of a target that keeps failing. After a pause it lets some calls
// through, to find out whether the target works again.
type Breaker struct {
	*gobreaker.TwoStepCircuitBreaker[struct{}]
	metrics breakerMetrics
	// closed is set after the breaker has closed, until the next call.
	closed atomic.Bool
	// open is nil outside "dapr test".
	open *openTime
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
	b := r.newBreaker(key, key.target.name, trip)
	b.metrics.show(gobreaker.StateClosed)
	r.breakers[key] = b
	return b
}

// newBreaker returns a closed circuit breaker. The log calls its target by the name.
func (r *Rules) newBreaker(key breakerKey, name string, trip func(gobreaker.Counts) bool) *Breaker {
	b := &Breaker{metrics: breakerMetrics{r.metrics, key}}
	b.TwoStepCircuitBreaker = gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		Name: key.settings.name + "-" + name, MaxRequests: key.settings.maxRequests,
		Interval: key.settings.interval, Timeout: b.followTestClock(r.hooks(), key.settings.timeout), ReadyToTrip: trip,
		IsExcluded: func(err error) bool { return errors.Is(err, context.Canceled) || errors.Is(err, errNotCounted) }, // Canceled: the caller has left
		OnStateChange: func(name string, from, to gobreaker.State) {
			r.log.Info(fmt.Sprintf("Circuit breaker %q changed state from %s to %s", name, from, to))
			b.metrics.changes.WithLabelValues(b.metrics.labels(to)...).Inc()
			if to == gobreaker.StateOpen {
				b.open.begin()
			}
			if to == gobreaker.StateClosed {
				// Half-open lasts as long as one call. The metric shows it until the next one, so that
				// somebody can see it.
				b.closed.Store(true)
			} else {
				b.metrics.show(to)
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
	state, err := gobreaker.StateOpen, gobreaker.ErrOpenState
	if !b.open.lasts() {
		done, err = b.TwoStepCircuitBreaker.Allow()
		state = b.State()
	}
	b.metrics.calls.WithLabelValues(b.metrics.labels(state)...).Inc()
	if b.closed.Swap(false) {
		b.metrics.show(state)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w (%s)", ErrRefused, err, b.Name())
	}
	return done, nil
}

// errNotCounted is the result of a call that is neither a failure nor a success for a breaker.
var errNotCounted = errors.New("not counted")

// ForBreaker returns the result of a call as the circuit breaker counts it. Only what the declared retry
// policy matches is a failure. Any other response is a success, and any other error is not counted.
func (p *Policies) ForBreaker(err error) error {
	switch {
	case errors.Is(err, admission.ErrBusy), errors.Is(err, admission.ErrOverloaded): // the target is not at fault
		return errNotCounted
	case err == nil || p.matching == nil || p.matching.Retryable == nil || p.matching.Retryable(err):
		return err
	case errors.As(err, new(StatusError)):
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
