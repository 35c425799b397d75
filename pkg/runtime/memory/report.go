package memory

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// beginWait counts a request of a kind as waiting, until end is called once.
func (p *Pool) beginWait(kind string) (end func()) {
	began := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stats.BeginWait(began)
	p.lastKind = kind
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.stats.EndWait(began, time.Now())
	}
}

// NoteRefusal counts a request that was refused for lack of memory. It reports whether that is the first for a minute.
func (p *Pool) NoteRefusal(reason string) (isFirst bool) {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stats.Refuse(reason, time.Now())
}

// Symptoms returns a symptom if a request was refused lately, or if requests have been waiting for long. p must not be nil.
func (p *Pool) Symptoms() []symptom.Symptom {
	p.mu.Lock()
	defer p.mu.Unlock()
	whyLate := "its memory is full of requests that wait for " + p.lastKind + ": send fewer at once, or raise the memory limit"
	return p.stats.Symptoms(symptom.Memory, whyLate, time.Now())
}

// Metrics returns the metrics of waits and refusals, or none before the first of those. p must not be nil.
func (p *Pool) Metrics() []prometheus.Metric {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stats == (SaturationStats{}) {
		return nil
	}
	return p.stats.Metrics(symptom.Memory, 0)
}
