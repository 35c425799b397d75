package memory

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// This file reports the waits and refusals at a component, or for the sidecar's memory, as metrics and as a symptom.

// keepRefusals is how long a refusal stays a symptom.
const keepRefusals = time.Minute

var (
	inFlightMetric = describe("dapr_component_calls_in_flight", "Calls that the component's driver is working on.")
	waitingMetric  = describe("dapr_component_calls_waiting", "Calls that wait in the component's queue.")
	waitedMetric   = describe("dapr_component_calls_waited_seconds_total", "Time that calls have spent in the component's queue.")
	refusedMetric  = describe("dapr_component_calls_refused_total", "Calls that were refused because the component was saturated.")
)

func describe(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"component"}, nil)
}

// DescribeSaturation sends the descriptions of the metrics that SaturationStats.Metrics returns.
func DescribeSaturation(descriptions chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{inFlightMetric, waitingMetric, waitedMetric, refusedMetric} {
		descriptions <- d
	}
}

// SaturationStats counts the waits and refusals at one resource. The zero value has none. Its owner must synchronize all calls.
type SaturationStats struct {
	waiting, refused int
	waited           time.Duration
	// recent describes the refusals since the last pause of keepRefusals.
	recent symptom.Symptom
	// Calls have been waiting from fullSince until lastFull, without a break of a second.
	fullSince, lastFull time.Time
}

func (s *SaturationStats) isFull(now time.Time) bool {
	return s.waiting > 0 || now.Sub(s.lastFull) < time.Second
}

// BeginWait counts a call as waiting until EndWait.
func (s *SaturationStats) BeginWait(now time.Time) {
	if !s.isFull(now) {
		s.fullSince = now
	}
	s.waiting++
}

// EndWait ends the wait of a call, whether or not the call goes on.
func (s *SaturationStats) EndWait(began, now time.Time) {
	s.waiting--
	s.waited += now.Sub(began)
	s.lastFull = now
}

// Refuse counts a refusal. reason is a clause, such as "it has 4 calls in flight". isFirst says that there was no other
// refusal for a minute, so that this one is worth a warning.
func (s *SaturationStats) Refuse(reason string, now time.Time) (isFirst bool) {
	if now.Sub(s.recent.Last) > keepRefusals {
		s.recent = symptom.Symptom{Since: now}
	}
	s.refused++
	s.recent.Count++
	s.recent.Last = now
	s.recent.Error = "requests are refused when " + reason
	return s.recent.Count == 1
}

// Symptoms returns one symptom if a request was refused lately, or if calls have been waiting for long. whyLate is a
// clause for the second case.
func (s *SaturationStats) Symptoms(name, whyLate string, now time.Time) []symptom.Symptom {
	found := s.recent
	if now.Sub(found.Last) > keepRefusals {
		if !s.isFull(now) || now.Sub(s.fullSince) < symptom.Patience {
			return nil
		}
		found = symptom.Symptom{Since: s.fullSince, Last: now, Error: "work is late, because " + whyLate}
	}
	found.Subject = symptom.Subject{Kind: symptom.Saturated, Name: name}
	return []symptom.Symptom{found}
}

// Metrics returns the current values, with name as the label "component".
func (s *SaturationStats) Metrics(name string, inFlight int) []prometheus.Metric {
	return []prometheus.Metric{
		prometheus.MustNewConstMetric(inFlightMetric, prometheus.GaugeValue, float64(inFlight), name),
		prometheus.MustNewConstMetric(waitingMetric, prometheus.GaugeValue, float64(s.waiting), name),
		prometheus.MustNewConstMetric(waitedMetric, prometheus.CounterValue, s.waited.Seconds(), name),
		prometheus.MustNewConstMetric(refusedMetric, prometheus.CounterValue, float64(s.refused), name),
	}
}
