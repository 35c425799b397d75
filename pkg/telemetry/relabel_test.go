package telemetry_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestValue(t *testing.T) {
	r := telemetry.RelabelRules{}
	r.Add("dapr_events_total", "topic", regexp.MustCompile(`\d+`), "N")
	r.Add("events/total", "topic", regexp.MustCompile(`^(\w+)-N$|^$`), "${1}-all")
	for value, want := range map[string]string{"user-7": "user-all", "1.2": "N.N", "news": "news", "": ""} {
		require.Equal(t, want, r.Value("dapr_events_total", "topic", value))
	}
	require.Equal(t, "7", r.Value("dapr_events_total", "status", "7"))
	require.Equal(t, "7", r.Value("dapr_calls_total", "topic", "7"))
}

func TestApplyAddsUpEqualSeries(t *testing.T) {
	labels := []string{"topic"}
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_c", Help: "c"}, labels)
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "dapr_g", Help: "g"}, labels)
	histogram := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "dapr_h", Help: "h", Buckets: []float64{1}}, labels)
	reg := prometheus.NewRegistry()
	reg.MustRegister(counter, gauge, histogram)
	for topic, value := range map[string]float64{"user-1": 1, "user-2": 2, "news": 4} {
		counter.WithLabelValues(topic).Add(value)
		gauge.WithLabelValues(topic).Set(value)
		histogram.WithLabelValues(topic).Observe(value)
	}
	r := telemetry.RelabelRules{}
	for _, metric := range []string{"c", "g", "h"} {
		r.Add(metric, "topic", regexp.MustCompile(`-\d`), "s")
	}
	rewritten := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := reg.Gather()
		r.Apply(families)
		return families, err
	})
	for range 2 { // a scrape does not change the collectors
		require.NoError(t, testutil.GatherAndCompare(rewritten, strings.NewReader(`# HELP dapr_c c
# TYPE dapr_c counter
dapr_c{topic="news"} 4
dapr_c{topic="users"} 3
# HELP dapr_g g
# TYPE dapr_g gauge
dapr_g{topic="news"} 4
dapr_g{topic="users"} 3
# HELP dapr_h h
# TYPE dapr_h histogram
dapr_h_bucket{topic="news",le="1"} 0
dapr_h_bucket{topic="news",le="+Inf"} 1
dapr_h_sum{topic="news"} 4
dapr_h_count{topic="news"} 1
dapr_h_bucket{topic="users",le="1"} 1
dapr_h_bucket{topic="users",le="+Inf"} 2
dapr_h_sum{topic="users"} 3
dapr_h_count{topic="users"} 2
`)))
	}
	require.Equal(t, 3, testutil.CollectAndCount(counter))
}
