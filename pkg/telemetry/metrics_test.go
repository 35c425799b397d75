package telemetry

import (
	"io"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

func TestMetricsHaveAppIDAndAreNotShared(t *testing.T) {
	for _, id := range []string{"a", "b"} {
		m := NewMetrics(id)
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: "dapr_test_total"})
		m.MustRegister(c)
		c.Inc()

		rec := httptest.NewRecorder()
		m.Handler().ServeHTTP(rec, httptest.NewRequest("GET", "/", nil))
		body, err := io.ReadAll(rec.Body)
		require.NoError(t, err)
		require.Contains(t, string(body), `dapr_test_total{app_id="`+id+`"} 1`)
		require.Contains(t, string(body), "go_goroutines")
	}
}

func TestCollectorsChangeBeforeAndAfterTheFirstRead(t *testing.T) {
	m := NewMetrics("a")
	handler := m.Handler()
	var h *prometheus.HistogramVec
	for bucket := range 2 {
		h = ReplaceHistogram(m, h, prometheus.HistogramOpts{Name: "latency", Buckets: []float64{99}})
		h = ReplaceHistogram(m, h, prometheus.HistogramOpts{Name: "latency", Buckets: []float64{float64(bucket)}})
		h.WithLabelValues().Observe(0)
		require.HTTPBodyContains(t, handler.ServeHTTP, "GET", "/", nil, `latency_bucket{app_id="a",le="`+strconv.Itoa(bucket)+`"} 1`)
	}
}

func TestAMetricThatIsRegisteredTwicePanicsAtOnce(t *testing.T) {
	m, c := NewMetrics("a"), prometheus.NewCounter(prometheus.CounterOpts{Name: "twice_total"})
	m.MustRegister(c)
	require.Panics(t, func() { m.MustRegister(c) })
	require.ErrorAs(t, m.Register(c), &prometheus.AlreadyRegisteredError{})
}

func TestALabelKeepsItsFirstValues(t *testing.T) {
	var l Label
	for i := range 1000 {
		require.Equal(t, strconv.Itoa(i), l.Limit(strconv.Itoa(i)))
	}
	require.Empty(t, l.Limit("new"))
	require.Equal(t, "7", l.Limit("7"))
}
