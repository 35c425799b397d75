package opener

import "github.com/prometheus/client_golang/prometheus"

// The reasons in dapr_runtime_component_init_fail_total.
const (
	reasonIgnored = "creation" // the component's file has a mistake
	reasonNotOpen = "init"     // an attempt to open it has failed
)

// componentMetrics counts the components that were opened, and the failures.
type componentMetrics struct {
	loaded              prometheus.Counter
	initialized, failed *prometheus.CounterVec
}

func newComponentMetrics(reg prometheus.Registerer) *componentMetrics {
	m := &componentMetrics{
		loaded:      prometheus.NewCounter(prometheus.CounterOpts{Name: "dapr_runtime_component_loaded", Help: "Components opened."}),
		initialized: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_runtime_component_init_total", Help: "Components opened, by type."}, []string{"component"}),
		failed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dapr_runtime_component_init_fail_total", Help: "Failed attempts to open a component.",
		}, []string{"component", "componentName", "reason"}),
	}
	reg.MustRegister(m.loaded, m.initialized, m.failed)
	return m
}

func (m *componentMetrics) count(typ string) {
	m.loaded.Inc()
	m.initialized.WithLabelValues(typ).Inc()
}

func (m *componentMetrics) countFailure(typ, name, reason string) {
	m.failed.WithLabelValues(typ, name, reason).Inc()
}
