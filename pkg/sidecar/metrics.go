package sidecar

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// metricRules returns spec.metrics.rules in two parts. Those for the label path apply when a request is counted, so
// that the paths which they join take one place in the limit of series. The others apply when the metrics are read.
func metricRules(c *resource.Configuration) (paths, others telemetry.RelabelRules) {
	paths, others = telemetry.RelabelRules{}, telemetry.RelabelRules{}
	for _, rule := range c.Metrics().Rules {
		for _, label := range rule.Labels {
			rules := others
			if label.Name == "path" {
				rules = paths
			}
			for _, with := range slices.Sorted(maps.Keys(label.Regex)) {
				if pattern, err := regexp.Compile(label.Regex[with]); err == nil { // the others are in the Configuration's Warnings
					rules.Add(rule.Name, label.Name, pattern, with)
				}
			}
		}
	}
	return paths, others
}

// countCertificates registers the dapr_runtime_mtls_* metrics. The returned function takes the result of
// each request for a certificate, one at a time.
func countCertificates(reg prometheus.Registerer) func(error) {
	counters := func(name, what string) (prometheus.Counter, *prometheus.CounterVec) {
		name = "dapr_runtime_mtls_" + name
		succeeded := prometheus.NewCounter(prometheus.CounterOpts{Name: name + "_total", Help: "Successful requests for " + what + "."})
		failed := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name + "_fail_total", Help: "Failed requests for " + what + "."}, []string{"reason"})
		reg.MustRegister(succeeded, failed)
		return succeeded, failed
	}
	succeeded, failed := counters("init", "the first certificate")
	renewed, notRenewed := counters("workload_cert_rotated", "a further certificate")
	return func(err error) {
		switch code := status.Code(err); {
		case err == nil:
			succeeded.Inc()
			succeeded, failed = renewed, notRenewed
		case code == codes.Unavailable || code == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded):
			failed.WithLabelValues("sentry_conn").Inc()
		default:
			failed.WithLabelValues("sign").Inc()
		}
	}
}

// countProbes registers the metrics of the app's health checks. The returned function takes the result of each.
func countProbes(reg prometheus.Registerer, p app.Protocol) func(string, time.Duration) {
	prefix, labels := "dapr_grpc_io_healthprobes_", []string{"grpc_client_status"}
	if p.IsHTTP() {
		prefix, labels = "dapr_http_healthprobes_", []string{"status"}
	}
	completed := prometheus.NewCounterVec(prometheus.CounterOpts{Name: prefix + "completed_count", Help: "Health checks of the app."}, labels)
	latency := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: prefix + "roundtrip_latency", Help: "Milliseconds of a health check of the app.", Buckets: telemetry.LatencyBuckets,
	}, labels)
	reg.MustRegister(completed, latency)
	return func(result string, took time.Duration) {
		completed.WithLabelValues(result).Inc()
		latency.WithLabelValues(result).Observe(float64(took) / float64(time.Millisecond))
	}
}
