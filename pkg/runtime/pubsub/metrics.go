package pubsub

import (
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// metrics count the events that were published ("egress") and received ("ingress").
type metrics struct {
	namespace                     string
	egress, ingress               *prometheus.CounterVec
	egressLatency, ingressLatency *prometheus.HistogramVec
	bulk, bulkEvents              *prometheus.CounterVec
	bulkLatency                   *prometheus.HistogramVec
	deadLetters                   *prometheus.CounterVec
	dropped                       *prometheus.CounterVec
	droppedTopics                 telemetry.Label
	ruleErrors                    *prometheus.CounterVec
	ruleTopics                    telemetry.Label
	delayed                       *prometheus.CounterVec
	delayedTopics                 telemetry.Label
	deadLetterTopics              telemetry.Label
	bulkTopics                    telemetry.Label
	published                     telemetry.Cache[egressLabels, series]
	received                      telemetry.Cache[ingressLabels, series]
}

type egressLabels struct {
	component, topic string
	success          bool
}

// ingressLabels describe a received event. Its status is "success", "retry" or "drop".
type ingressLabels struct{ component, topic, status string }

type series struct {
	count   prometheus.Counter
	latency prometheus.Observer
}

func newMetrics(m *telemetry.Metrics, namespace string) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_component_pubsub_" + name, Help: help}, labels)
		m.MustRegister(v)
		return v
	}
	count := func(name, help string, labels ...string) *prometheus.CounterVec {
		return counter(name+"_count", help, labels...)
	}
	latency := func(name, help string, labels ...string) *prometheus.HistogramVec {
		v := prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "dapr_component_pubsub_" + name + "_latencies", Help: help, Buckets: telemetry.LatencyBuckets,
		}, labels)
		m.MustRegister(v)
		return v
	}
	out := []string{"component", "namespace", "success", "topic"}
	in := []string{"component", "namespace", "process_status", "status", "topic"}
	return &metrics{
		namespace:      namespace,
		egress:         count("egress", "The number of events published.", out...),
		egressLatency:  latency("egress", "The time until the broker has accepted an event, in milliseconds.", out...),
		bulk:           count("egress_bulk", "The number of bulk requests published.", out...),
		bulkEvents:     count("egress_bulk_event", "The number of events in the bulk requests published.", out...),
		bulkLatency:    latency("egress_bulk", "The time until the broker has accepted a bulk request, in milliseconds.", out...),
		ingress:        count("ingress", "The number of events passed to the app.", in...),
		ingressLatency: latency("ingress", "The time until the app has processed an event, in milliseconds.", in...),
		delayed:        count("delayed", "The number of requests to store or to cancel a delayed event.", "component", "namespace", "operation", "success", "topic"),
		dropped:        counter("dropped_total", "The number of events that are gone, and are neither handled nor dead letters.", "component", "namespace", "reason", "topic"),
		ruleErrors:     counter("rule_errors_total", "The number of times that a rule could not be evaluated for an event.", "component", "namespace", "reason", "topic"),
		deadLetters:    count("dead_letter", "The number of events given up: sent to the dead-letter topic, or rejected to the broker.", "component", "namespace", "topic"),
	}
}

func (m *metrics) publish(component, topic string, start time.Time, err error) {
	key := egressLabels{component, strings.ToValidUTF8(topic, "\uFFFD"), err == nil}
	s := m.published.Get(key, func(p egressLabels) series {
		labels := []string{p.component, m.namespace, strconv.FormatBool(p.success), p.topic}
		return series{m.egress.WithLabelValues(labels...), m.egressLatency.WithLabelValues(labels...)}
	})
	s.add(start)
}

// publishBulk counts a bulk request. Its events are also counted one by one.
func (m *metrics) publishBulk(component, topic string, start time.Time, events, failed int) {
	topic = m.bulkTopics.Limit(strings.ToValidUTF8(topic, "\uFFFD"))
	labels := func(success bool) []string {
		return []string{component, m.namespace, strconv.FormatBool(success), topic}
	}
	request := labels(failed == 0)
	series{m.bulk.WithLabelValues(request...), m.bulkLatency.WithLabelValues(request...)}.add(start)
	for success, n := range map[bool]int{true: events - failed, false: failed} {
		if n > 0 {
			m.bulkEvents.WithLabelValues(labels(success)...).Add(float64(n))
		}
	}
}

func (m *metrics) receive(component, topic, status string, start time.Time) {
	key := ingressLabels{component, strings.ToValidUTF8(topic, "\uFFFD"), status}
	s := m.received.Get(key, func(r ingressLabels) series {
		labels := []string{r.component, m.namespace, r.status, r.status, r.topic}
		return series{m.ingress.WithLabelValues(labels...), m.ingressLatency.WithLabelValues(labels...)}
	})
	s.add(start)
}

// deadLetter counts an event of the topic that has failed permanently.
func (m *metrics) deadLetter(component, topic string) {
	m.deadLetters.WithLabelValues(component, m.namespace, m.deadLetterTopics.Limit(strings.ToValidUTF8(topic, "\uFFFD"))).Inc()
}

func (m *metrics) drop(component, topic string, reason eventdrop.Reason, events int64) {
	m.dropped.WithLabelValues(component, m.namespace, string(reason), m.droppedTopics.Limit(strings.ToValidUTF8(topic, "\uFFFD"))).Add(float64(events))
}

func (m *metrics) ruleError(component, topic string, missingField bool) {
	reason := "failed"
	if missingField {
		reason = "missing_field"
	}
	m.ruleErrors.WithLabelValues(component, m.namespace, reason, m.ruleTopics.Limit(strings.ToValidUTF8(topic, "\uFFFD"))).Inc()
}

// delay counts the operation "store" or "cancel". A delayed event also counts as published when it is due.
func (m *metrics) delay(component, topic, operation string, err error) {
	m.delayed.WithLabelValues(component, m.namespace, operation, strconv.FormatBool(err == nil), m.delayedTopics.Limit(topic)).Inc()
}

func (s series) add(start time.Time) {
	s.count.Inc()
	s.latency.Observe(float64(time.Since(start)) / float64(time.Millisecond))
}
