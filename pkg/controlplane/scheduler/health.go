package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// maxLateRoutes is the most series of the metric for late jobs, because apps choose the names of actor types.
const maxLateRoutes = 100

// health collects the leader's metrics for alerts: how full it is, and how late.
type health struct {
	current                 func() *engine
	memory, limit, lateness *prometheus.Desc
}

func newHealth(current func() *engine) health {
	return health{
		current: current,
		memory:  prometheus.NewDesc("dapr_scheduler_jobs_memory_bytes", "Size of all jobs and reminders.", nil, nil),
		limit:   prometheus.NewDesc("dapr_scheduler_jobs_memory_limit_bytes", "The size at which more jobs are refused.", nil, nil),
		lateness: prometheus.NewDesc("dapr_scheduler_jobs_late_seconds", "How long ago the oldest waiting job of an app or an actor type was due.",
			[]string{"job_namespace", "type", "target"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (h health) Describe(out chan<- *prometheus.Desc) {
	out <- h.memory
	out <- h.limit
	out <- h.lateness
}

// Collect implements prometheus.Collector.
func (h health) Collect(out chan<- prometheus.Metric) {
	e := h.current()
	if e == nil {
		return
	}
	e.mu.Lock()
	memory, late := e.space.total, e.lateRoutes()
	e.mu.Unlock()
	out <- prometheus.MustNewConstMetric(h.memory, prometheus.GaugeValue, float64(memory))
	out <- prometheus.MustNewConstMetric(h.limit, prometheus.GaugeValue, float64(e.space.maxTotal))

	slices.SortFunc(late, func(a, b lateRoute) int { return cmp.Or(cmp.Compare(a.due, b.due), strings.Compare(a.key, b.key)) })
	for _, r := range late[:min(len(late), maxLateRoutes)] {
		key := partsOf(r.key)
		kind, target := "job", key.AppID
		if key.ActorType != "" {
			kind, target = "actor", key.ActorType
		} else if strings.HasSuffix(r.key, workflowRoute) {
			kind = "workflow-job"
		}
		seconds := e.clock.Since(r.due.time()).Seconds()
		if metric, err := prometheus.NewConstMetric(h.lateness, prometheus.GaugeValue, seconds, key.Namespace, kind, target); err == nil { // a name may not be UTF-8
			out <- metric
		}
	}
}

// A lateRoute has the due time of the route's oldest waiting job.
type lateRoute struct {
	key string
	due instant
}

// The caller of lateRoutes holds the lock.
func (e *engine) lateRoutes() (late []lateRoute) {
	for _, r := range e.routes {
		if oldest := r.oldest(); oldest != nil {
			late = append(late, lateRoute{r.key, oldest.due})
		}
	}
	return late
}
