package scheduler

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Clients choose the names, so only the apps with the most work and the largest namespaces have series.
const (
	maxAppSeries       = 5000
	maxNamespaceSeries = 1000
)

// tenants collects the leader's metrics of each app and each namespace.
type tenants struct {
	current                                 func() *engine
	waiting, queued, running, held, nextDue *prometheus.Desc
	used, quota                             *prometheus.Desc
}

func newTenants(current func() *engine) tenants {
	ofApp := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"job_namespace", "app_id"}, nil)
	}
	ofNamespace := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"job_namespace"}, nil)
	}
	return tenants{
		current: current,
		waiting: ofApp("dapr_scheduler_app_waiting", "Jobs, reminders and timers of an app that are due, and wait for a sidecar or a limit."),
		queued:  ofApp("dapr_scheduler_app_queued", "Work that waits in the sidecars of an app."),
		running: ofApp("dapr_scheduler_app_running", "Work that runs in an app, including firings that have no response yet."),
		held:    ofApp("dapr_scheduler_app_held", "Calls, activities and children that other apps hold until an app has a replica."),
		nextDue: ofApp("dapr_scheduler_app_next_due_timestamp_seconds", "When the next job, reminder or timer of an app is due."),
		used:    ofNamespace("dapr_scheduler_namespace_memory_bytes", "Size of the jobs and reminders of a namespace."),
		quota:   ofNamespace("dapr_scheduler_namespace_quota_bytes", "The size at which a namespace takes no new jobs and workflow instances."),
	}
}

// Describe implements prometheus.Collector.
func (t tenants) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{t.waiting, t.queued, t.running, t.held, t.nextDue, t.used, t.quota} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (t tenants) Collect(out chan<- prometheus.Metric) {
	e := t.current()
	if e == nil || !e.isLoaded() {
		return
	}
	set := func(d *prometheus.Desc, value int64, labels ...string) {
		if metric, err := prometheus.NewConstMetric(d, prometheus.GaugeValue, float64(value), labels...); err == nil { // a name may not be UTF-8
			out <- metric
		}
	}
	apps := e.demands("")
	slices.SortStableFunc(apps, func(a, b schedulerapi.AppDemand) int { return cmp.Compare(b.Work(), a.Work()) })
	for _, a := range apps[:min(len(apps), maxAppSeries)] {
		set(t.waiting, int64(a.Waiting), a.Namespace, a.AppID)
		set(t.queued, int64(a.Queued), a.Namespace, a.AppID)
		set(t.running, int64(a.Running), a.Namespace, a.AppID)
		set(t.held, int64(a.Held), a.Namespace, a.AppID)
		if !a.NextDue.IsZero() {
			set(t.nextDue, a.NextDue.Unix(), a.Namespace, a.AppID)
		}
	}
	sizes := e.namespaceSizes()
	slices.SortFunc(sizes, func(a, b namespaceSize) int { return cmp.Or(cmp.Compare(b.used, a.used), cmp.Compare(a.name, b.name)) })
	for _, n := range sizes[:min(len(sizes), maxNamespaceSeries)] {
		set(t.used, n.used, n.name)
		set(t.quota, n.quota, n.name)
	}
}

type namespaceSize struct {
	name        string
	used, quota int64
}

func (e *engine) namespaceSizes() (all []namespaceSize) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name, used := range e.space.namespaces {
		all = append(all, namespaceSize{name, *used, e.space.quota(name)})
	}
	return all
}
