package jobs

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// trigger is the value of the label operation.
const trigger = "job_trigger_op"

// metrics count the calls of the app, under Dapr's names.
type metrics struct {
	namespace           string
	successes, failures *prometheus.CounterVec
	skips, starts       *prometheus.CounterVec
	workflows           telemetry.Label
	latencies           *prometheus.HistogramVec
}

func newMetrics(registry *telemetry.Metrics, namespace string) *metrics {
	labels := []string{"namespace", "operation"}
	m := &metrics{
		namespace: namespace,
		successes: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_component_job_success_count", Help: "The number of jobs that the app has handled."}, labels),
		failures:  prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_component_job_failure_count", Help: "The number of jobs that have failed in the app."}, labels),
		skips: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dapr_component_job_skipped_count", Help: "The number of firings that have started no workflow, because the job's previous instance had not ended.",
		}, labels),
		starts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dapr_component_job_workflow_count", Help: "The number of attempts of jobs to start a workflow.",
		}, []string{"namespace", "success", "workflow_name"}),
		latencies: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "dapr_component_job_latencies", Help: "The time that the app takes for a job, in milliseconds.", Buckets: telemetry.LatencyBuckets,
		}, []string{"namespace", "operation", "success"}),
	}
	registry.MustRegister(m.successes, m.failures, m.skips, m.starts, m.latencies)
	return m
}

func (m *metrics) recordSkip() { m.skips.WithLabelValues(m.namespace, trigger).Inc() }

func (m *metrics) recordStart(workflow string, success bool) {
	m.starts.WithLabelValues(m.namespace, strconv.FormatBool(success), m.workflows.Limit(workflow)).Inc()
}

func (m *metrics) record(start time.Time, success bool) {
	count := m.failures
	if success {
		count = m.successes
	}
	count.WithLabelValues(m.namespace, trigger).Inc()
	m.latencies.WithLabelValues(m.namespace, trigger, strconv.FormatBool(success)).Observe(float64(time.Since(start)) / float64(time.Millisecond))
}
