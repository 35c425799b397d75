package signing

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// The values of the label attestation_kind.
const (
	kindActivity = "activity"
	kindChild    = "child"
)

type metrics struct {
	generated, verified, cache *prometheus.CounterVec
	latency                    *prometheus.HistogramVec
}

func newMetrics(reg *telemetry.Metrics, namespace string) metrics {
	const prefix = "dapr_runtime_workflow_attestation_"
	constant := prometheus.Labels{"namespace": namespace}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: prefix + name, Help: help, ConstLabels: constant}, labels)
	}
	m := metrics{
		generated: counter("generated_count", "Results of activities and children that this sidecar has attested.", "attestation_kind", "status"),
		verified:  counter("verified_count", "Attestations of results that this sidecar has checked.", "attestation_kind", "attestation_result"),
		cache:     counter("cert_cache_count", "Look-ups among the certificates that are known to be trusted.", "cert_cache_outcome"),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: prefix + "verify_latency", Help: "The time to check an attestation, in milliseconds.", ConstLabels: constant, Buckets: telemetry.LatencyBuckets,
		}, []string{"attestation_kind", "attestation_result"}),
	}
	if reg != nil {
		reg.MustRegister(m.generated, m.verified, m.cache, m.latency)
	}
	return m
}

func (m metrics) countGenerated(kind string, err error) {
	m.generated.WithLabelValues(kind, choose(err == nil, "success", "failed")).Inc()
}

func (m metrics) countVerified(kind string, err error, took time.Duration) {
	result := choose(err == nil, "ok", "reject")
	m.verified.WithLabelValues(kind, result).Inc()
	m.latency.WithLabelValues(kind, result).Observe(took.Seconds() * 1000)
}

func (m metrics) countCache(hit bool) { m.cache.WithLabelValues(choose(hit, "hit", "miss")).Inc() }

func choose(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}
