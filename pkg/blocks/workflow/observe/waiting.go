package observe

import "github.com/prometheus/client_golang/prometheus"

// WatchWaiting adds the gauge of the work that waits for a resource. Each scrape calls count. Call it at most once for
// each resource.
func (o *Observer) WatchWaiting(resource string, count func() int) {
	if o == nil {
		return
	}
	o.o.Metrics.MustRegister(waiting{o, count, prometheus.NewDesc(
		"dapr_runtime_workflow_waiting", "Requests and turns of workflows that wait for the state store or for memory.",
		nil, prometheus.Labels{"namespace": o.o.Namespace, "resource": resource},
	)})
}

type waiting struct {
	o     *Observer
	count func() int
	desc  *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (w waiting) Describe(to chan<- *prometheus.Desc) { to <- w.desc }

// Collect implements prometheus.Collector.
func (w waiting) Collect(to chan<- prometheus.Metric) {
	if n := w.count(); n > 0 && w.o.current() != nil {
		to <- prometheus.MustNewConstMetric(w.desc, prometheus.GaugeValue, float64(n))
	}
}
