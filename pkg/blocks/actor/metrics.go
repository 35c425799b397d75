package actor

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
)

const metricPrefix, typeLabel = "dapr_runtime_actor_", "actor_type"

// metrics count what happens to the actors of this sidecar. The gauges are read when they are collected.
type metrics struct {
	host   *host.Host
	timers *timers

	remindersFired, timersFired, deactivations, failedDeactivations, rebalanced *prometheus.CounterVec
	active, pending, timerCount                                                 *prometheus.Desc
}

func newMetrics(reg prometheus.Registerer, h *host.Host, ts *timers) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: metricPrefix + name, Help: help}, append([]string{typeLabel}, labels...))
		reg.MustRegister(v)
		return v
	}
	gauge := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(metricPrefix+name, help, []string{typeLabel}, nil)
	}
	m := &metrics{
		host: h, timers: ts,
		remindersFired:      counter("reminders_fired_total", "Firings of reminders.", "success"),
		timersFired:         counter("timers_fired_total", "Firings of timers.", "success"),
		deactivations:       counter("deactivated_total", "Actors that the app has deactivated."),
		failedDeactivations: counter("deactivated_failed_total", "Deactivations that the app has failed."),
		rebalanced:          counter("rebalanced_total", "Active actors that have moved to another sidecar."),
		active:              gauge("active_actors", "Active actors."),
		pending:             gauge("pending_actor_calls", "Calls that run or wait for their turn."),
		timerCount:          gauge("timers", "Registered timers."),
	}
	reg.MustRegister(m)
	return m
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	out <- m.active
	out <- m.pending
	out <- m.timerCount
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	timers := m.timers.counts()
	for _, c := range m.host.Counts() {
		out <- prometheus.MustNewConstMetric(m.active, prometheus.GaugeValue, float64(c.Active), c.Type)
		out <- prometheus.MustNewConstMetric(m.pending, prometheus.GaugeValue, float64(c.Pending), c.Type)
		timers[c.Type] = max(timers[c.Type], 0) // a hosted type has the series also without timers
	}
	for actorType, n := range timers {
		out <- prometheus.MustNewConstMetric(m.timerCount, prometheus.GaugeValue, float64(n), actorType)
	}
}

func (m *metrics) fired(actorType string, timer bool, err error) {
	counter := m.remindersFired
	if timer {
		counter = m.timersFired
	}
	counter.WithLabelValues(actorType, strconv.FormatBool(err == nil)).Inc()
}

func (m *metrics) deactivated(actorType string, why host.Reason, err error) {
	if why == host.Moved {
		m.rebalanced.WithLabelValues(actorType).Inc()
	}
	if err != nil {
		m.failedDeactivations.WithLabelValues(actorType).Inc()
	} else {
		m.deactivations.WithLabelValues(actorType).Inc()
	}
}
