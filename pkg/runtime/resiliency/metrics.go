package resiliency

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/sony/gobreaker/v2"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// metrics count the resources and the calls that circuit breakers watch.
type metrics struct {
	namespace      string
	loaded         *prometheus.CounterVec
	calls, changes *prometheus.CounterVec
	states         *prometheus.GaugeVec
}

func newMetrics(namespace string, reg *telemetry.Metrics) *metrics {
	labels := []string{"name", "policy", "namespace", "flow_direction", "target", "status"}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_resiliency_" + name, Help: help}, labels)
	}
	m := &metrics{
		namespace: namespace,
		loaded:    counter("loaded", "Resiliency resources loaded.", "name", "namespace"),
		calls:     counter("count", "Calls with a circuit breaker, by its state.", labels...),
		changes:   counter("activations_total", "How often a circuit breaker has entered a state.", labels...),
		states:    prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "dapr_resiliency_cb_state", Help: "1 for the state of the circuit breaker, and 0 for the others."}, labels),
	}
	reg.MustRegister(m.loaded, m.calls, m.changes, m.states)
	return m
}

// breakerMetrics count the calls of the circuit breakers of one target. The gauges show the state of the most open one.
type breakerMetrics struct {
	*metrics
	key breakerKey

	mu      sync.Mutex
	stateOf map[*Breaker]gobreaker.State
	inState [gobreaker.StateOpen + 1]int
	// outdated is set until the next call updates the gauges.
	outdated bool
}

func newBreakerMetrics(m *metrics, key breakerKey) *breakerMetrics {
	created := &breakerMetrics{metrics: m, key: key, stateOf: make(map[*Breaker]gobreaker.State)}
	created.show()
	return created
}

func (m *breakerMetrics) labels(state gobreaker.State) []string {
	return []string{m.key.settings.resource, "circuitbreaker", m.namespace, m.key.target.flow(), m.key.target.label(), state.String()}
}

func (m *breakerMetrics) add(b *Breaker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stateOf[b] = gobreaker.StateClosed
	m.inState[gobreaker.StateClosed]++
}

func (m *breakerMetrics) remove(b *Breaker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inState[m.stateOf[b]]--
	m.outdated = m.outdated || m.stateOf[b] != gobreaker.StateClosed
	delete(m.stateOf, b)
}

func (m *breakerMetrics) changed(b *Breaker, to gobreaker.State) {
	m.changes.WithLabelValues(m.labels(to)...).Inc()
	m.mu.Lock()
	defer m.mu.Unlock()
	from, known := m.stateOf[b]
	if !known { // it was removed during its call
		return
	}
	m.stateOf[b] = to
	m.inState[from]--
	m.inState[to]++
	// Half-open lasts as long as one call. The gauges show it until the next one, so that somebody can see it.
	m.outdated = to == gobreaker.StateClosed
	if !m.outdated {
		m.show()
	}
}

func (m *breakerMetrics) called(state gobreaker.State) {
	m.calls.WithLabelValues(m.labels(state)...).Inc()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.outdated {
		m.outdated = false
		m.show()
	}
}

// show sets the gauges of the states.
func (m *breakerMetrics) show() {
	state := gobreaker.StateOpen
	for state > gobreaker.StateClosed && m.inState[state] == 0 {
		state--
	}
	for _, s := range []gobreaker.State{gobreaker.StateClosed, gobreaker.StateHalfOpen, gobreaker.StateOpen} {
		value := 0.0
		if s == state {
			value = 1
		}
		m.states.WithLabelValues(m.labels(s)...).Set(value)
	}
}
