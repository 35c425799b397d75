package placementclient

import (
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/status"
)

// metrics count the messages between the sidecar and placement.
type metrics struct {
	reports, failures, orders *prometheus.CounterVec
}

// newMetrics registers the metrics, unless reg is nil.
func newMetrics(reg prometheus.Registerer, outageSeconds func() float64) metrics {
	if reg != nil {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dapr_runtime_actor_placement_outage_seconds", Help: "How long the sidecar has been without the actor tables that it needs, or 0.",
		}, outageSeconds))
	}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_runtime_actor_" + name, Help: help}, labels)
		if reg != nil {
			reg.MustRegister(v)
		}
		return v
	}
	return metrics{
		reports:  counter("status_report_total", "Reports, heartbeats and acknowledgements sent to placement.", "operation"),
		failures: counter("status_report_fail_total", "Streams to placement that could not be opened or broke.", "operation", "reason"),
		orders:   counter("table_operation_recv_total", "Operations on the actor tables received from placement.", "operation"),
	}
}

func (m metrics) sent()                     { m.reports.WithLabelValues("send").Inc() }
func (m metrics) received(operation string) { m.orders.WithLabelValues(operation).Inc() }

// failed counts the end of a stream: with the operation send if it could not be opened, and otherwise with recv.
func (m metrics) failed(operation string, err error) {
	m.failures.WithLabelValues(operation, status.Code(err).String()).Inc()
}
