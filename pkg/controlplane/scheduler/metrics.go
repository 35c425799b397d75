package scheduler

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	jobs, reminders *counters
	bulkDeleted     prometheus.Counter
	sidecarErrors   *prometheus.CounterVec // by reason
	throttled       *prometheus.CounterVec // by limit
}

// counters holds the metrics of either jobs or reminders.
type counters struct {
	created, createFailed, deleted, triggered, failed, undelivered prometheus.Counter
	latency                                                        prometheus.Observer
}

func newMetrics(r prometheus.Registerer, current func() *engine) *metrics {
	if r == nil {
		r = prometheus.NewRegistry()
	}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
		r.MustRegister(c)
		return c
	}
	created := counter("dapr_scheduler_jobs_created_total", "Jobs that were stored.", "type")
	createFailed := counter("dapr_scheduler_jobs_created_failed_total", "Jobs that were refused.", "type")
	deleted := counter("dapr_scheduler_jobs_deleted_total", "Requests that deleted one job.", "type")
	triggered := counter("dapr_scheduler_jobs_triggered_total", "Firings that succeeded.", "type")
	failed := counter("dapr_scheduler_jobs_failed_total", "Firings that failed, with each retry.", "type")
	undelivered := counter("dapr_scheduler_jobs_undelivered_total", "Firings that had to wait for a sidecar to connect.", "type")
	latency := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "dapr_scheduler_trigger_latency", Help: "Time from sending a firing to its result, in milliseconds.",
		Buckets: []float64{100, 500, 1000, 5000, 10000},
	}, []string{"type"})
	r.MustRegister(latency, newGauges(current), newHealth(current), newTenants(current))
	of := func(kind string) *counters {
		return &counters{
			created: created.WithLabelValues(kind), createFailed: createFailed.WithLabelValues(kind), deleted: deleted.WithLabelValues(kind),
			triggered: triggered.WithLabelValues(kind), failed: failed.WithLabelValues(kind), undelivered: undelivered.WithLabelValues(kind),
			latency: latency.WithLabelValues(kind),
		}
	}
	return &metrics{
		jobs: of("job"), reminders: of("actor"),
		bulkDeleted:   counter("dapr_scheduler_jobs_bulk_deleted_total", "Requests that deleted by a prefix or a target.").WithLabelValues(),
		sidecarErrors: counter("dapr_scheduler_sidecar_errors_total", "Requests of sidecars that were turned away.", "reason"),
		throttled:     counter("dapr_scheduler_concurrency_throttled_total", "Firings that a concurrency limit held back.", "concurrency_key"),
	}
}

func (m *metrics) of(actorType string) *counters {
	if actorType == "" {
		return m.jobs
	}
	return m.reminders
}

func (m *metrics) throttle(r *route, key string) {
	m.throttled.WithLabelValues(limitName(r, key)).Inc()
}

func limitName(r *route, key string) string {
	if key == "" {
		return r.actorType
	}
	return r.actorType + ":" + key
}

func (c *counters) recordResult(succeeded bool, took time.Duration) {
	if succeeded {
		c.triggered.Inc()
	} else {
		c.failed.Inc()
	}
	c.latency.Observe(took.Seconds() * 1000)
}

// gauges reads the engine when the metrics are scraped.
type gauges struct {
	current                                             func() *engine
	streams, jobs, waiting, unstored, inflight, pending *prometheus.Desc
}

func newGauges(current func() *engine) *gauges {
	gauge := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &gauges{
		current:  current,
		streams:  gauge("dapr_scheduler_sidecars_connected", "Open streams of sidecars."),
		jobs:     gauge("dapr_scheduler_jobs", "Jobs and reminders that exist."),
		waiting:  gauge("dapr_scheduler_jobs_waiting", "Jobs that are due, and wait for a sidecar or a limit."),
		unstored: gauge("dapr_scheduler_jobs_unstored", "Jobs whose progress is not stored yet."),
		inflight: gauge("dapr_scheduler_concurrency_inflight", "Firings under a concurrency limit that have no response yet.", "concurrency_key"),
		pending:  gauge("dapr_scheduler_concurrency_pending", "Firings that wait for a concurrency limit.", "concurrency_key"),
	}
}

func (g *gauges) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{g.streams, g.jobs, g.waiting, g.unstored, g.inflight, g.pending} {
		out <- d
	}
}

func (g *gauges) Collect(out chan<- prometheus.Metric) {
	var s Status
	inflight, pending := map[string]int{}, map[string]int{}
	if e := g.current(); e != nil {
		s = e.status()
		e.mu.Lock()
		for _, r := range e.routes {
			for key := range r.limits {
				name := limitName(r, key)
				inflight[name] += r.runningWith(key)
				if key == "" {
					pending[name] += r.ready.Len()
				} else if q := r.held[key]; q != nil {
					pending[name] += q.Len()
				}
			}
		}
		e.mu.Unlock()
	}
	set := func(d *prometheus.Desc, value int, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), labels...)
	}
	set(g.streams, s.Streams)
	set(g.jobs, s.Jobs)
	set(g.waiting, s.Waiting)
	set(g.unstored, s.Unstored)
	for name, n := range inflight {
		set(g.inflight, n, name)
		set(g.pending, pending[name], name)
	}
}
