package observe

import "github.com/prometheus/client_golang/prometheus"

// WatchStalls adds the gauge of stalled instances. Each scrape calls count, which reports their number for each workflow,
// named version and reason. Call it at most once.
func (o *Observer) WatchStalls(count func(report func(workflow, version, reason string, instances int))) {
	if o == nil {
		return
	}
	o.o.Metrics.MustRegister(stalls{o, count, prometheus.NewDesc(
		"dapr_runtime_workflow_stalled_instances", "Stalled workflow instances that this sidecar owns.",
		[]string{"workflow_name", "version", "reason"}, prometheus.Labels{"namespace": o.o.Namespace},
	)})
}

type stalls struct {
	o     *Observer
	count func(report func(workflow, version, reason string, instances int))
	desc  *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (s stalls) Describe(to chan<- *prometheus.Desc) { to <- s.desc }

// Collect implements prometheus.Collector.
func (s stalls) Collect(to chan<- prometheus.Metric) {
	m := s.o.current()
	if m == nil {
		return
	}
	sums := make(map[[3]string]int) // several names may get one label
	s.count(func(workflow, version, reason string, instances int) {
		sums[[3]string{m.label(workflow), m.label(version), reason}] += instances
	})
	for labels, n := range sums {
		to <- prometheus.MustNewConstMetric(s.desc, prometheus.GaugeValue, float64(n), labels[:]...)
	}
}
