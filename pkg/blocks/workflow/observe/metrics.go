package observe

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	// maxNames is how many names of workflows and activities become labels. The others are counted as otherNames.
	maxNames   = 1000
	otherNames = "(other)"
	// maxLabel is the length of the longest name that becomes a label, in bytes.
	maxLabel = 256

	success = "success"
)

// ratios are the buckets for the size of a work item, as a share of its limit.
var ratios = []float64{0.1, 0.25, 0.5, 0.75, 0.9, 0.95, 0.99, 1, 1.5, 2}

// metrics holds the collectors for one set of histogram buckets.
type metrics struct {
	buckets    []float64
	collectors []prometheus.Collector

	operations, executions, activityOperations, activities timed
	scheduling, payload, activityPayload                   *prometheus.HistogramVec
	retries                                                *prometheus.CounterVec
	timeouts, droppedEvents, passedEvents                  *prometheus.CounterVec

	names sync.Map // has the names that are labels
	known atomic.Int32
}

// timed counts and times something by name and status.
type timed struct {
	count   *prometheus.CounterVec
	latency *prometheus.HistogramVec
}

func (t timed) observe(name, status string, took time.Duration) {
	t.count.WithLabelValues(name, status).Inc()
	t.latency.WithLabelValues(name, status).Observe(milliseconds(took))
}

// SetMetrics turns the metrics on or off. The buckets are for latencies, in milliseconds, and in ascending order.
// Nil means Dapr's defaults. Other buckets than before reset the metrics. Calls must not overlap.
func (o *Observer) SetMetrics(on bool, buckets []float64) {
	if !on {
		o.metrics.Store(nil)
		return
	}
	if buckets == nil {
		buckets = telemetry.LatencyBuckets
	}
	if o.last != nil && !slices.Equal(o.last.buckets, buckets) {
		for _, c := range o.last.collectors {
			o.o.Metrics.Unregister(c)
		}
		o.last = nil
	}
	if o.last == nil {
		o.last = newMetrics(o.o.Namespace, buckets)
		o.o.Metrics.MustRegister(o.last.collectors...)
	}
	o.metrics.Store(o.last)
}

func (o *Observer) current() *metrics {
	if o == nil {
		return nil
	}
	return o.metrics.Load()
}

func newMetrics(namespace string, buckets []float64) *metrics {
	const prefix, workflow, activity = "dapr_runtime_workflow_", "workflow_name", "activity_name"
	m, constant := &metrics{buckets: buckets}, prometheus.Labels{"namespace": namespace}
	histogram := func(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
		h := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: prefix + name, Help: help, ConstLabels: constant, Buckets: buckets}, labels)
		m.collectors = append(m.collectors, h)
		return h
	}
	both := func(name, what, label string) timed {
		count := prometheus.NewCounterVec(prometheus.CounterOpts{Name: prefix + name + "_count", Help: what + ".", ConstLabels: constant}, []string{label, "status"})
		m.collectors = append(m.collectors, count)
		return timed{count, histogram(name+"_latency", what+": their time in milliseconds.", buckets, label, "status")}
	}
	m.operations = both("operation", "Operations of the API for workflows", "operation")
	m.executions = both("execution", "Workflows that have ended", workflow)
	m.activityOperations = both("activity_operation", "Attempts to get the result of an activity from a worker", activity)
	m.activities = both("activity_execution", "Runs of activities", activity)
	m.retries = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: prefix + "activity_retry_count", Help: "Attempts of activities that the sidecar has sent after a failure.", ConstLabels: constant,
	}, []string{activity})
	m.timeouts = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: prefix + "activity_timeout_count", Help: "Runs of activities that have reached their timeout.", ConstLabels: constant,
	}, []string{activity})
	m.droppedEvents = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: prefix + "events_dropped_total", Help: "Raised events that were accepted, but have found their instance ended.", ConstLabels: constant,
	}, []string{workflow, "reason"})
	m.passedEvents = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: prefix + "events_passed_total", Help: "Events of raise-or-start that a workflow may have read, and that went to its next instance.", ConstLabels: constant,
	}, []string{workflow})
	m.collectors = append(m.collectors, m.retries, m.timeouts, m.droppedEvents, m.passedEvents)
	m.scheduling = histogram("scheduling_latency", "Time until the first turn of a workflow, in milliseconds.", buckets, workflow)
	m.payload = histogram("payload_size_ratio", "Size of a turn's history, as a share of the limit.", ratios, workflow)
	m.activityPayload = histogram("activity_payload_size_ratio", "Size of an activity's input, as a share of the limit.", ratios, workflow, activity)
	return m
}

// label returns the label for a name. Callers of the API choose names, so their number is limited.
func (m *metrics) label(name string) string {
	if _, ok := m.names.Load(name); ok {
		return name
	}
	if len(name) > maxLabel || m.known.Load() >= maxNames || strings.ToValidUTF8(name, "") != name {
		return otherNames
	}
	if _, raced := m.names.LoadOrStore(name, nil); !raced {
		m.known.Add(1)
	}
	return name
}

func outcome(err error) string {
	if err != nil {
		return "failed"
	}
	return success
}

func milliseconds(d time.Duration) float64 { return float64(max(d, 0)) / float64(time.Millisecond) }
