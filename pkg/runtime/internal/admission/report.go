package admission

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
)

// keepRefusals is how long a refusal stays a symptom. The log warns again only after such a time without one.
const keepRefusals = time.Minute

// stats are what a queue reports.
type stats struct {
	waited  time.Duration
	refused int
	// recent describes the refusals since the last pause of keepRefusals.
	recent symptom.Symptom
	// Calls have been waiting from fullSince until lastFull, without a break of a second.
	fullSince, lastFull time.Time
}

// isFull reports whether calls wait, or have just waited. The caller holds q.mu.
func (q *Queue) isFull(now time.Time) bool {
	return q.length() > 0 || now.Sub(q.stats.lastFull) < time.Second
}

// describeQueue returns a predicate of the component for messages. The caller holds q.mu.
func (q *Queue) describeQueue(now time.Time) string {
	state := fmt.Sprintf("has %d calls in flight and %d waiting", q.inFlight, q.length())
	if silence := now.Sub(q.lastProgress); silence > time.Second && q.inFlight > 0 {
		state += fmt.Sprintf(", and its server has not responded for %s", silence.Round(time.Second))
	}
	return state
}

// noteRefusal counts a refused request. The caller holds q.mu.
func (q *Queue) noteRefusal(state string, now time.Time) {
	s := &q.stats
	if now.Sub(s.recent.Last) > keepRefusals {
		s.recent = symptom.Symptom{Since: now}
		if q.load != nil {
			q.load.log.Warn("requests are refused, because a component is saturated: check its server, raise the size of its connection pool, or send fewer requests",
				"component", q.component, "state", "it "+state)
		}
	}
	s.refused++
	s.recent.Count++
	s.recent.Last = now
	s.recent.Error = state
}

// Symptoms returns the components that have refused a request lately, or whose calls have been waiting for long.
func (l *Load) Symptoms(context.Context) (found []symptom.Symptom) {
	now := time.Now()
	l.eachQueue(func(q *Queue) {
		s := q.stats.recent
		switch {
		case now.Sub(s.Last) <= keepRefusals:
			s.Error = "requests are refused when it " + s.Error
		case q.isFull(now) && now.Sub(q.stats.fullSince) >= symptom.Patience:
			s = symptom.Symptom{Since: q.stats.fullSince, Last: now, Error: "work is late, because it " + q.describeQueue(now)}
		default:
			return
		}
		s.Subject = symptom.Subject{Kind: symptom.Saturated, Name: q.component}
		found = append(found, s)
	})
	return found
}

// queueMetrics are the metrics of each queue. value is called with the queue's lock held.
var queueMetrics = []struct {
	name, help string
	kind       prometheus.ValueType
	value      func(*Queue) float64
}{
	{
		"dapr_component_calls_in_flight", "Calls that the component's driver is working on.",
		prometheus.GaugeValue, func(q *Queue) float64 { return float64(q.inFlight) },
	},
	{
		"dapr_component_calls_waiting", "Calls that wait in the component's queue.",
		prometheus.GaugeValue, func(q *Queue) float64 { return float64(q.length()) },
	},
	{
		"dapr_component_calls_waited_seconds_total", "Time that calls have spent in the component's queue.",
		prometheus.CounterValue, func(q *Queue) float64 { return q.stats.waited.Seconds() },
	},
	{
		"dapr_component_calls_refused_total", "Calls that were refused because the component was saturated.",
		prometheus.CounterValue, func(q *Queue) float64 { return float64(q.stats.refused) },
	},
}

// Describe implements prometheus.Collector.
func (l *Load) Describe(descriptions chan<- *prometheus.Desc) {
	for _, m := range queueMetrics {
		descriptions <- describeMetric(m.name, m.help)
	}
}

// Collect implements prometheus.Collector.
func (l *Load) Collect(metrics chan<- prometheus.Metric) {
	var all []prometheus.Metric // a slow scrape must not hold the lock of a queue
	for _, m := range queueMetrics {
		description := describeMetric(m.name, m.help)
		l.eachQueue(func(q *Queue) {
			all = append(all, prometheus.MustNewConstMetric(description, m.kind, m.value(q), q.component))
		})
	}
	for _, m := range all {
		metrics <- m
	}
}

func describeMetric(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"component"}, nil)
}
