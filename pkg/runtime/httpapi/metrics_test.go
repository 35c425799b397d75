package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestMetrics(t *testing.T) {
	reg := prometheus.NewRegistry()
	metrics, err := httpapi.NewMetrics(reg, httpapi.MetricsOptions{LatencyBuckets: []float64{1000}})
	require.NoError(t, err)
	o := httpapi.Options{Settings: httpapi.Settings{Metrics: metrics}, Routes: one(func(w http.ResponseWriter, r *http.Request) error {
		if r.Method == http.MethodPost {
			return httpapi.Empty(w)
		}
		_, err := w.Write(make([]byte, 2048))
		return err
	})}
	o.Routes[0].MetricSegments = 3
	h := httpapi.New(o)
	httpapi.New(o) // two servers share the metrics
	call(h, "GET", "/v1.0/state/redis/a")
	call(h, "GET", "/v1.0/state/redis/b")
	r := httptest.NewRequest("POST", "/v1.0/state/redis", strings.NewReader(strings.Repeat("x", 3000)))
	h.ServeHTTP(httptest.NewRecorder(), r)

	metrics.ObserveAppCall(httpapi.AppCall{Method: "GET", Path: "/hi", Status: 200, Sent: 10, Received: 20, Duration: time.Millisecond})
	families, err := reg.Gather()
	require.NoError(t, err)
	got := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := f.GetName()
			for _, l := range m.GetLabel() {
				name += " " + l.GetValue()
			}
			if h := m.GetHistogram(); h != nil {
				got[name+" count"] = float64(h.GetSampleCount())
				if !strings.Contains(name, "latency") {
					got[name+" sum"] = h.GetSampleSum()
				}
				continue
			}
			got[name] = m.GetCounter().GetValue()
		}
	}
	require.Equal(t, map[string]float64{
		"dapr_http_server_request_count GET /v1.0/state/redis 200":   2,
		"dapr_http_server_request_count POST /v1.0/state/redis 204":  1,
		"dapr_http_server_response_count GET /v1.0/state/redis 200":  2,
		"dapr_http_server_response_count POST /v1.0/state/redis 204": 1,
		"dapr_http_server_latency GET /v1.0/state/redis 200 count":   2,
		"dapr_http_server_latency POST /v1.0/state/redis 204 count":  1,
		"dapr_http_server_request_bytes count":                       3,
		"dapr_http_server_request_bytes sum":                         3000,
		"dapr_http_server_response_bytes count":                      3,
		"dapr_http_server_response_bytes sum":                        4096,
		"dapr_http_client_completed_count GET /hi 200":               1,
		"dapr_http_client_roundtrip_latency GET /hi 200 count":       1,
		"dapr_http_client_sent_bytes GET /hi  count":                 1,
		"dapr_http_client_sent_bytes GET /hi  sum":                   10,
		"dapr_http_client_received_bytes count":                      1,
		"dapr_http_client_received_bytes sum":                        20,
	}, got)
}

func TestMetricLabels(t *testing.T) {
	low := httpapi.MetricsOptions{LowCardinality: true}
	high := httpapi.MetricsOptions{}
	rs := routes("GET /v1.0/metadata", "GET /v1.0/state/{store}/{key}", "GET /v1.0/invoke/{id}/method/{method...}")
	rs[1].MetricSegments = 3
	rs[2].Group = "invoke"
	templates := []string{"/v1.0/invoke/shop/method/orders/{id}", "/orders/{id...}"}
	for _, tc := range []struct {
		name   string
		o      httpapi.MetricsOptions
		method string
		path   string
		want   string
	}{
		{"fixed", low, "GET", "/v1.0/metadata", "GET /v1.0/metadata"},
		{"low", low, "GET", "/v1.0/state/redis/key", "GET "},
		{"state key", high, "GET", "/v1.0/state/redis/key", "GET /v1.0/state/redis"},
		{"invoke", high, "POST", "/v1.0/invoke/shop/method/orders/1", "POST /v1.0/invoke/shop/method/orders/1"},
		{"short", high, "GET", "/", "GET /"},
		{"unknown verb", high, "BREW", "/x", "UNKNOWN /x"},
		{"no verbs", httpapi.MetricsOptions{ExcludeVerbs: true}, "GET", "/x", " /x"},
		{"template", httpapi.MetricsOptions{PathMatching: templates, LowCardinality: true}, "GET", "/v1.0/invoke/shop/method/orders/1", "GET /v1.0/invoke/shop/method/orders/{id}"},
		{"template and repeated slashes", httpapi.MetricsOptions{PathMatching: templates}, "GET", "//v1.0/invoke/shop//method/orders/1", "GET /v1.0/invoke/shop/method/orders/{id}"},
		{"template of the app", httpapi.MetricsOptions{PathMatching: templates}, "GET", "/v1.0/invoke/cart/method/orders/1", "GET /v1.0/invoke/{app_id}/method/orders/{id...}"},
		{"template to the end", httpapi.MetricsOptions{PathMatching: templates}, "GET", "/orders/1/2", "GET /orders/{id...}"},
		{"no template", httpapi.MetricsOptions{PathMatching: templates}, "GET", "/other", "GET /other"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			reg := prometheus.NewRegistry()
			metrics, err := httpapi.NewMetrics(reg, tc.o)
			require.NoError(t, err)
			h := httpapi.New(httpapi.Options{Settings: httpapi.Settings{Metrics: metrics}, Fallback: fallback, Routes: rs})
			call(h, tc.method, tc.path)
			families, err := reg.Gather()
			require.NoError(t, err)
			for _, f := range families {
				if f.GetName() == "dapr_http_server_request_count" {
					labels := f.GetMetric()[0].GetLabel()
					require.Equal(t, tc.want, labels[0].GetValue()+" "+labels[1].GetValue())
					return
				}
			}
			t.Fatal("no request was counted")
		})
	}
}

func scrape(t *testing.T, reg *prometheus.Registry) map[string]float64 {
	t.Helper()
	families, err := reg.Gather()
	require.NoError(t, err)
	counts := make(map[string]float64)
	for _, f := range families {
		if f.GetName() == "dapr_http_server_request_count" {
			for _, m := range f.GetMetric() {
				l := m.GetLabel()
				counts[l[1].GetValue()+" "+l[2].GetValue()] = m.GetCounter().GetValue()
			}
		}
	}
	return counts
}

// Callers that request many different paths must not fill the memory.
func TestTheNumberOfSeriesIsBounded(t *testing.T) {
	reg := prometheus.NewRegistry()
	metrics, err := httpapi.NewMetrics(reg, httpapi.MetricsOptions{})
	require.NoError(t, err)
	h := httpapi.New(httpapi.Options{Token: "s3cret", Fallback: fallback, Routes: routes("GET /v1.0/metadata"), Settings: httpapi.Settings{Metrics: metrics}})
	for i := range 3000 {
		call(h, "GET", fmt.Sprintf("/refused/%d", i))
	}
	require.Equal(t, map[string]float64{" 401": 3000}, scrape(t, reg), "a refused request has no label of its own")

	for i := range 3000 {
		r := httptest.NewRequest("GET", fmt.Sprintf("/allowed/%d", i), nil)
		r.Header.Set("dapr-api-token", "s3cret")
		h.ServeHTTP(httptest.NewRecorder(), r)
	}
	counts := scrape(t, reg)
	require.LessOrEqual(t, len(counts), 1001)
	require.Greater(t, counts[" 200"], 1900.0, "the rest is counted without a path")
}

func TestCountersOutliveNewSettings(t *testing.T) {
	reg := prometheus.NewRegistry()
	metrics, err := httpapi.NewMetrics(reg, httpapi.MetricsOptions{})
	require.NoError(t, err)
	h := httpapi.New(httpapi.Options{Fallback: fallback, Settings: httpapi.Settings{Metrics: metrics}})
	call(h, "GET", "/x")
	labelled, err := metrics.With(httpapi.MetricsOptions{LatencyBuckets: []float64{5}})
	require.NoError(t, err)
	h.Apply(httpapi.Settings{Metrics: labelled})
	call(h, "GET", "/x")
	require.Equal(t, map[string]float64{"/x 200": 2}, scrape(t, reg))
}

func TestBadPathTemplates(t *testing.T) {
	for _, tc := range []struct {
		templates []string
		want      string
	}{
		{[]string{"orders/{id}"}, `metrics path template "orders/{id}" does not begin with /`},
		{[]string{"/orders/{id}", "/orders/{name}"}, "overlap"},
	} {
		_, err := httpapi.NewMetrics(prometheus.NewRegistry(), httpapi.MetricsOptions{PathMatching: tc.templates})
		require.ErrorContains(t, err, tc.want)
	}
}

// The limit of series applies to the paths that the rules leave, for each metric by itself.
func TestRulesJoinPathsBeforeTheLimit(t *testing.T) {
	reg, rules := prometheus.NewRegistry(), telemetry.RelabelRules{}
	rules.Add("dapr_http_server_request_count", "path", regexp.MustCompile(`\d+`), "{id}")
	metrics, err := httpapi.NewMetrics(reg, httpapi.MetricsOptions{PathRules: rules})
	require.NoError(t, err)
	h := httpapi.New(httpapi.Options{Fallback: fallback, Settings: httpapi.Settings{Metrics: metrics}})
	for i := range 1500 {
		call(h, "GET", fmt.Sprintf("/orders/%d", i))
	}
	require.Equal(t, map[string]float64{"/orders/{id} 200": 1500}, scrape(t, reg))
	latencies, err := testutil.GatherAndCount(reg, "dapr_http_server_latency")
	require.NoError(t, err)
	require.Equal(t, 1001, latencies)

	metrics, err = metrics.With(httpapi.MetricsOptions{})
	require.NoError(t, err)
	h.Apply(httpapi.Settings{Metrics: metrics})
	call(h, "GET", "/orders/1")
	require.Equal(t, map[string]float64{"/orders/{id} 200": 1500, "/orders/1 200": 1}, scrape(t, reg))
}

func TestAPathOfTheAppMayHaveAnyBytes(t *testing.T) {
	reg := prometheus.NewRegistry()
	metrics, err := httpapi.NewMetrics(reg, httpapi.MetricsOptions{})
	require.NoError(t, err)
	metrics.ObserveAppCall(httpapi.AppCall{Method: "GET", Path: "/caf\xe9", Status: 200})
	n, err := testutil.GatherAndCount(reg, "dapr_http_client_completed_count")
	require.NoError(t, err)
	require.Equal(t, 1, n)
}

func TestManyPathsCauseOneWarning(t *testing.T) {
	for name, tc := range map[string]struct {
		options  httpapi.MetricsOptions
		warnings int
	}{
		"by default":       {warnings: 1},
		"with a template":  {options: httpapi.MetricsOptions{PathMatching: []string{"/orders/{id}"}}},
		"without the path": {options: httpapi.MetricsOptions{LowCardinality: true}},
	} {
		metrics, err := httpapi.NewMetrics(prometheus.NewRegistry(), tc.options)
		require.NoError(t, err)
		var warnings []string
		metrics.OnManyPaths(func(advice string) { warnings = append(warnings, advice) })
		for i := range 1200 {
			metrics.ObserveAppCall(httpapi.AppCall{Method: "GET", Path: fmt.Sprint("/orders/", i+1), Status: 200})
		}
		require.Len(t, warnings, tc.warnings, name)
		for _, advice := range warnings {
			require.Regexp(t, `dapr_http_client_.*"/orders/300".*spec.metrics.http.pathMatching`, advice)
		}
	}
}
