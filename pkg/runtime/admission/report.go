package admission

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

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
	isFirst := q.stats.Refuse("it "+state, now)
	if isFirst && q.load != nil {
		q.load.log.Warn("requests are refused, because a component is saturated: check its server, raise the size of its connection pool, or send fewer requests",
			"component", q.component, "state", "it "+state)
	}
}

// noteRefusal counts a request that ends with a refusal for lack of memory. The queues count all other refusals.
func (l *Load) noteRefusal(err error) {
	refusal, ok := errors.AsType[*BusyError](err)
	if !ok || !refusal.forMemory {
		return
	}
	isFirst := l.Memory().NoteRefusal(refusal.Reason)
	if isFirst && l.log != nil {
		l.log.Warn("requests are refused for lack of memory", "error", refusal)
	}
}

// Symptoms reports the memory and each component, if it has refused a request lately, or if calls have been waiting for long.
func (l *Load) Symptoms(context.Context) []symptom.Symptom {
	now := time.Now()
	found := l.memory.Symptoms()
	l.eachQueue(func(q *Queue) {
		found = append(found, q.stats.Symptoms(q.component, "it "+q.describeQueue(now), now)...)
	})
	return found
}

// Describe implements prometheus.Collector.
func (l *Load) Describe(descriptions chan<- *prometheus.Desc) {
	memory.DescribeSaturation(descriptions)
}

// Collect implements prometheus.Collector.
func (l *Load) Collect(metrics chan<- prometheus.Metric) {
	all := l.memory.Metrics() // a slow scrape must not hold the lock of a queue
	l.eachQueue(func(q *Queue) { all = append(all, q.stats.Metrics(q.component, q.inFlight)...) })
	for _, m := range all {
		metrics <- m
	}
}
