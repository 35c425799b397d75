package httpapi

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// These metrics of calls to the app have the label "path".
const (
	appCompletedName = "dapr_http_client_completed_count"
	appLatencyName   = "dapr_http_client_roundtrip_latency"
	appSentName      = "dapr_http_client_sent_bytes"
)

// appCollectors are the dapr_http_client_* metrics: the calls to an HTTP app.
type appCollectors struct {
	completed *prometheus.CounterVec
	sent      *prometheus.HistogramVec
	received  prometheus.Histogram
	latency   *prometheus.HistogramVec
	series    atomic.Pointer[seriesCache[appSeries]]
}

// appSeries holds the metrics of one label set.
type appSeries struct {
	completed     prometheus.Counter
	latency, sent prometheus.Observer
}

func (c *appCollectors) register(reg prometheus.Registerer) {
	c.completed = prometheus.NewCounterVec(prometheus.CounterOpts{Name: appCompletedName, Help: "Calls to the app."}, labels)
	c.sent = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: appSentName, Help: "Sizes of the request bodies of calls to the app.", Buckets: telemetry.SizeBuckets,
	}, labels)
	c.received = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "dapr_http_client_received_bytes", Help: "Sizes of the response bodies of calls to the app.", Buckets: telemetry.SizeBuckets,
	})
	reg.MustRegister(c.completed, c.sent, c.received)
}

func (c *appCollectors) setBuckets(reg prometheus.Registerer, buckets []float64, warn func(metric, path string)) {
	latency := telemetry.ReplaceHistogram(reg, c.latency, prometheus.HistogramOpts{
		Name: appLatencyName, Help: "Milliseconds from a call to the app to its response.", Buckets: buckets,
	}, labels...)
	c.latency = latency
	c.series.Store(&seriesCache[appSeries]{warn: warn, create: func(labels labeler) *appSeries {
		sent := labels(appSentName)
		return &appSeries{
			completed: c.completed.WithLabelValues(labels(appCompletedName)...),
			latency:   latency.WithLabelValues(labels(appLatencyName)...),
			sent:      c.sent.WithLabelValues(sent[0], sent[1], ""),
		}
	}})
}

// AppCall is a call to the app that has ended. Sizes are in bytes; unknown ones are
// 0 or less.
type AppCall struct {
	Method, Path   string
	Status         int
	Sent, Received int64
	Duration       time.Duration
}

// ObserveAppCall records a call to the app.
func (m *Metrics) ObserveAppCall(c AppCall) {
	key := seriesKey{method: m.method(c.Method), path: c.Path, status: c.Status}
	if template := m.templates.match("", cleanPath(c.Path)); template != nil {
		key.path = template.Path
	} else if m.o.LowCardinality {
		key.path = ""
	} else if strings.HasPrefix(c.Path, "/actors/") {
		// actors/TYPE/{id}/method/timer/NAME: Dapr's dashboard for actors selects this form, without the first slash.
		key.path = hideSegment(firstSegments(c.Path, 6), 3)[1:]
	}
	s := m.app.series.Load().get(key)
	s.completed.Inc()
	s.latency.Observe(float64(c.Duration) / float64(time.Millisecond))
	s.sent.Observe(float64(max(c.Sent, 0)))
	m.app.received.Observe(float64(max(c.Received, 0)))
}
