package telemetry

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// ComponentMetrics measures the calls of one building block to its components, as
// dapr_component_BLOCK_count and dapr_component_BLOCK_latencies.
type ComponentMetrics struct {
	namespace  string
	operations []string
	count      *prometheus.CounterVec
	latencies  *prometheus.HistogramVec
}

// NewComponentMetrics registers the metrics of a building block such as "state". The
// namespace is where the app runs. The operations are the values of the label operation;
// Record refers to them by index.
func NewComponentMetrics(m *Metrics, block, namespace string, operations ...string) *ComponentMetrics {
	labels := []string{"component", "namespace", "operation", "success"}
	c := &ComponentMetrics{
		namespace: namespace, operations: operations,
		count: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dapr_component_" + block + "_count",
			Help: "The number of operations performed on the " + block + " component.",
		}, labels),
		latencies: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "dapr_component_" + block + "_latencies",
			Help:    "The latency of the response from the " + block + " component, in milliseconds.",
			Buckets: LatencyBuckets,
		}, labels),
	}
	m.MustRegister(c.count, c.latencies)
	return c
}

// Of returns the metrics of one component. The operations are needed only if each
// component of the building block has its own.
func (c *ComponentMetrics) Of(component string, operations ...string) *ComponentOperations {
	if len(operations) == 0 {
		operations = c.operations
	}
	return &ComponentOperations{metrics: c, component: component, operations: operations, observed: make([][2]atomic.Pointer[observed], len(operations))}
}

// ComponentOperations measures the calls to one component. It looks up each metric
// only once, because a lookup by labels is slow. It is safe for concurrent use.
type ComponentOperations struct {
	metrics    *ComponentMetrics
	component  string
	operations []string
	observed   [][2]atomic.Pointer[observed] // by operation and success
}

type observed struct {
	count   prometheus.Counter
	latency prometheus.Observer
}

// Record counts a call that began at start and has just ended.
func (o *ComponentOperations) Record(operation int, start time.Time, err error) {
	elapsed := time.Since(start)
	success := 1
	if err != nil {
		success = 0
	}
	p := &o.observed[operation][success]
	m := p.Load()
	if m == nil {
		labels := []string{o.component, o.metrics.namespace, o.operations[operation], strconv.FormatBool(err == nil)}
		m = &observed{
			count:   o.metrics.count.WithLabelValues(labels...),
			latency: o.metrics.latencies.WithLabelValues(labels...),
		}
		p.Store(m)
	}
	m.count.Inc()
	m.latency.Observe(float64(elapsed) / float64(time.Millisecond))
}
