package delivery

import (
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Metrics count the events that were published ("egress") and received ("ingress").
type Metrics struct {
	namespace                     string
	egress, ingress               *prometheus.CounterVec
	egressLatency, ingressLatency *prometheus.HistogramVec
	bulk, bulkEvents              *prometheus.CounterVec
	bulkLatency                   *prometheus.HistogramVec
	DeadLetters                   *prometheus.CounterVec
	Dropped                       *prometheus.CounterVec
	droppedTopics                 telemetry.Label
	RuleErrors                    *prometheus.CounterVec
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

// NewMetrics registers the metrics of publish and subscribe.
func NewMetrics(m *telemetry.Metrics, namespace string) *Metrics {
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
	return &Metrics{
		namespace:      namespace,
		egress:         count("egress", "The number of events published.", out...),
		egressLatency:  latency("egress", "The time until the broker has accepted an event, in milliseconds.", out...),
		bulk:           count("egress_bulk", "The number of bulk requests published.", out...),
		bulkEvents:     count("egress_bulk_event", "The number of events in the bulk requests published.", out...),
		bulkLatency:    latency("egress_bulk", "The time until the broker has accepted a bulk request, in milliseconds.", out...),
		ingress:        count("ingress", "The number of events passed to the app.", in...),
		ingressLatency: latency("ingress", "The time until the app has processed an event, in milliseconds.", in...),
		delayed:        count("delayed", "The number of requests to store or to cancel a delayed event.", "component", "namespace", "operation", "success", "topic"),
		Dropped:        counter("dropped_total", "The number of events that are gone, and are neither handled nor dead letters.", "component", "namespace", "reason", "topic"),
		RuleErrors:     counter("rule_errors_total", "The number of times that a rule could not be evaluated for an event.", "component", "namespace", "reason", "topic"),
		DeadLetters:    count("dead_letter", "The number of events given up: sent to the dead-letter topic, or rejected to the broker.", "component", "namespace", "topic"),
	}
}

// Publish counts one successful or failed publish, and records the time since start as its latency.
func (m *Metrics) Publish(component, topic string, start time.Time, err error) {
	key := egressLabels{component, strings.ToValidUTF8(topic, "\uFFFD"), err == nil}
	s := m.published.Get(key, func(p egressLabels) series {
		labels := []string{p.component, m.namespace, strconv.FormatBool(p.success), p.topic}
		return series{m.egress.WithLabelValues(labels...), m.egressLatency.WithLabelValues(labels...)}
	})
	s.add(start)
}

// PublishBulk records a bulk publish in the bulk metrics: the request, its latency, and how many events succeeded and
// failed. The ordinary publish metrics count the same events too, through Publish.
func (m *Metrics) PublishBulk(component, topic string, start time.Time, events, failed int) {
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

// Receive counts a delivery that has ended with the status "success", "retry" or "drop", and the time since start.
func (m *Metrics) Receive(component, topic, status string, start time.Time) {
	key := ingressLabels{component, strings.ToValidUTF8(topic, "\uFFFD"), status}
	s := m.received.Get(key, func(r ingressLabels) series {
		labels := []string{r.component, m.namespace, r.status, r.status, r.topic}
		return series{m.ingress.WithLabelValues(labels...), m.ingressLatency.WithLabelValues(labels...)}
	})
	s.add(start)
}

// DeadLetter counts an event of the topic that was sent to a dead-letter topic, or rejected to the broker.
func (m *Metrics) DeadLetter(component, topic string) {
	m.DeadLetters.WithLabelValues(component, m.namespace, m.deadLetterTopics.Limit(strings.ToValidUTF8(topic, "\uFFFD"))).Inc()
}

func (m *Metrics) drop(component, topic string, reason events.DropReason, events int64) {
	m.Dropped.WithLabelValues(component, m.namespace, string(reason), m.droppedTopics.Limit(strings.ToValidUTF8(topic, "\uFFFD"))).Add(float64(events))
}

// RuleError counts a subscription's routing rule that could not be evaluated for an event.
func (m *Metrics) RuleError(component, topic string, missingField bool) {
	reason := "failed"
	if missingField {
		reason = "missing_field"
	}
	m.RuleErrors.WithLabelValues(component, m.namespace, reason, m.ruleTopics.Limit(strings.ToValidUTF8(topic, "\uFFFD"))).Inc()
}

// Delay counts a request to store or to cancel a delayed event: operation is "store" or "cancel". The publish metrics
// count the event later, when it is due and goes to the broker.
func (m *Metrics) Delay(component, topic, operation string, err error) {
	m.delayed.WithLabelValues(component, m.namespace, operation, strconv.FormatBool(err == nil), m.delayedTopics.Limit(topic)).Inc()
}

func (s series) add(start time.Time) {
	s.count.Inc()
	s.latency.Observe(float64(time.Since(start)) / float64(time.Millisecond))
}
