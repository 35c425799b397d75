package telemetry

import (
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
)

// LatencyBuckets are the default buckets for latencies, in milliseconds.
var LatencyBuckets = []float64{1, 2, 3, 4, 5, 6, 8, 10, 13, 16, 20, 25, 30, 40, 50, 65, 80, 100, 130, 160, 200, 250, 300, 400, 500, 650, 800, 1000, 2000, 5000, 10000, 20000, 50000, 100000}

// SizeBuckets are the default buckets for sizes, in bytes.
var SizeBuckets = []float64{1 << 10, 2 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20, 16 << 20, 64 << 20, 256 << 20, 1 << 30, 4 << 30}

// Metrics is the metrics registry of one program.
type Metrics struct {
	labelled prometheus.Registerer // adds the label app_id
	gatherer prometheus.Gatherer
	rules    atomic.Pointer[RelabelRules]
}

// NewMetrics returns a registry with the metrics of the Go runtime and the process.
// All metrics that are registered later get the label app_id, unless appID is empty.
func NewMetrics(appID string) *Metrics {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	m := &Metrics{labelled: reg, gatherer: reg}
	if appID != "" {
		m.labelled = prometheus.WrapRegistererWith(prometheus.Labels{"app_id": appID}, reg)
	}
	return m
}

// MustRegister implements prometheus.Registerer. It panics if a collector is invalid or already registered.
func (m *Metrics) MustRegister(all ...prometheus.Collector) { m.labelled.MustRegister(all...) }

// Register implements prometheus.Registerer.
func (m *Metrics) Register(c prometheus.Collector) error { return m.labelled.Register(c) }

// Unregister implements prometheus.Registerer.
func (m *Metrics) Unregister(c prometheus.Collector) bool { return m.labelled.Unregister(c) }

// ReplaceHistogram registers a histogram in place of old, which may be nil. It
// starts at zero.
func ReplaceHistogram(reg prometheus.Registerer, old *prometheus.HistogramVec, o prometheus.HistogramOpts, labels ...string) *prometheus.HistogramVec {
	if old != nil {
		reg.Unregister(old)
	}
	h := prometheus.NewHistogramVec(o, labels)
	reg.MustRegister(h)
	return h
}

// SetRules replaces the rules that rewrite label values. They apply when the metrics are read, so they cost
// nothing when a value is recorded, and they also apply to the values that were recorded before.
func (m *Metrics) SetRules(rules RelabelRules) { m.rules.Store(&rules) }

func (m *Metrics) gather() ([]*dto.MetricFamily, error) {
	families, err := m.gatherer.Gather()
	if rules := m.rules.Load(); rules != nil {
		rules.Apply(families)
	}
	return families, err
}

// Handler serves the metrics in the Prometheus text format.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(prometheus.GathererFunc(m.gather), promhttp.HandlerOpts{})
}
