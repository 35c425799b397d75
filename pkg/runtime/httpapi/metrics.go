package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// invokeGroup is the API group of service invocation.
const invokeGroup = "invoke"

// These metrics of the API have the label "path".
const (
	requestsName  = "dapr_http_server_request_count"
	responsesName = "dapr_http_server_response_count"
	latencyName   = "dapr_http_server_latency"
)

// MetricsOptions set the labels and the buckets of the metrics.
type MetricsOptions struct {
	// LowCardinality leaves the path label empty if the path contains names,
	// such as a state key.
	LowCardinality bool
	// PathMatching are path templates, such as
	// "/v1.0/invoke/shop/method/orders/{id}". A path that matches a template
	// gets it as its label.
	PathMatching []string
	// PathRules rewrite the path label.
	PathRules telemetry.RelabelRules
	// ExcludeVerbs leaves the method label empty.
	ExcludeVerbs bool
	// LatencyBuckets are in milliseconds. Nil means Dapr's defaults.
	LatencyBuckets []float64
}

// Validate returns an error that names an invalid path template.
func (o MetricsOptions) Validate() error {
	_, err := o.templates()
	return err
}

func (o MetricsOptions) templates() (root *node, err error) {
	root = new(node)
	for _, template := range o.PathMatching {
		if !strings.HasPrefix(template, "/") {
			return nil, fmt.Errorf("metrics path template %q does not begin with /", template)
		}
		if err := root.add(&Route{Path: template}); err != nil {
			return nil, fmt.Errorf("metrics path templates: %w", err)
		}
	}
	return root, nil
}

// Metrics records the dapr_http_server_* metrics of one sidecar.
type Metrics struct {
	o         MetricsOptions
	templates *node
	*collectors
}

// collectors live as long as the sidecar, so that its counters never decrease.
type collectors struct {
	reg           prometheus.Registerer
	requests      *prometheus.CounterVec
	responses     *prometheus.CounterVec
	requestBytes  prometheus.Histogram
	responseBytes prometheus.Histogram

	mu      sync.Mutex
	buckets []float64
	latency *prometheus.HistogramVec
	series  atomic.Pointer[seriesCache[series]]

	app appCollectors

	onManyPaths func(advice string) // may be nil
	warned      sync.Once
}

// series holds the metrics of one label set.
type series struct {
	requests, responses prometheus.Counter
	latency             prometheus.Observer
}

var labels = []string{"method", "path", "status"}

// NewMetrics registers the metrics. It fails if the options are invalid.
func NewMetrics(reg prometheus.Registerer, o MetricsOptions) (*Metrics, error) {
	counter := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	size := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: "dapr_http_server_" + name, Help: help, Buckets: telemetry.SizeBuckets})
	}
	c := &collectors{
		reg:           reg,
		requests:      counter(requestsName, "HTTP API requests."),
		responses:     counter(responsesName, "HTTP API responses."),
		requestBytes:  size("request_bytes", "HTTP API request body sizes, where announced."),
		responseBytes: size("response_bytes", "HTTP API response body sizes."),
	}
	reg.MustRegister(c.requests, c.responses, c.requestBytes, c.responseBytes)
	c.app.register(reg)
	return (&Metrics{collectors: c}).With(o)
}

// With returns the same metrics with other options. New latency buckets reset
// the latency histogram. It fails if the options are invalid.
func (m *Metrics) With(o MetricsOptions) (*Metrics, error) {
	templates, err := o.templates()
	if err != nil {
		return nil, err
	}
	if o.LatencyBuckets == nil {
		o.LatencyBuckets = telemetry.LatencyBuckets
	}
	m.setBuckets(o.LatencyBuckets)
	m.series.Load().setRules(o.PathRules)
	m.app.series.Load().setRules(o.PathRules)
	return &Metrics{o: o, templates: templates, collectors: m.collectors}, nil
}

func (c *collectors) setBuckets(buckets []float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Equal(c.buckets, buckets) {
		return
	}
	c.buckets = buckets
	latency := telemetry.ReplaceHistogram(c.reg, c.latency, prometheus.HistogramOpts{
		Name: latencyName, Help: "HTTP API latency in milliseconds.", Buckets: buckets,
	}, labels...)
	c.latency = latency
	c.series.Store(&seriesCache[series]{warn: c.warnOfPaths, create: func(labels labeler) *series {
		return &series{
			requests:  c.requests.WithLabelValues(labels(requestsName)...),
			responses: c.responses.WithLabelValues(labels(responsesName)...),
			latency:   latency.WithLabelValues(labels(latencyName)...),
		}
	}})
	c.app.setBuckets(c.reg, buckets, c.warnOfPaths)
}

// OnManyPaths sets a function that is called once, when the label "path" has so many values that scrapes become large.
// The function must not block. Set it before the first request.
func (m *Metrics) OnManyPaths(warn func(advice string)) { m.onManyPaths = warn }

func (c *collectors) warnOfPaths(metric, path string) {
	if c.onManyPaths == nil {
		return
	}
	c.warned.Do(func() {
		c.onManyPaths(fmt.Sprintf("%s has reached %d label sets, with paths such as %.100q, so scrapes grow to several MB: "+
			"list templates such as /orders/{id} in spec.metrics.http.pathMatching, or set spec.metrics.http.increasedCardinality to false, "+
			"and restart the sidecar to drop the existing series", metric, manySeries, path))
	})
}

// measure is the step that records the metrics.
func (a *api) measure(m *Metrics, next step) step {
	return func(rec *recorder, r *http.Request) {
		start, method := time.Now(), m.method(r.Method)
		defer func() { // also after a panic
			s := m.series.Load().get(seriesKey{method: method, path: rec.path, status: rec.code()})
			s.requests.Inc()
			if !m.o.LowCardinality {
				s.responses.Inc()
			}
			s.latency.Observe(float64(time.Since(start)) / float64(time.Millisecond))
			m.requestBytes.Observe(float64(max(r.ContentLength, 0)))
			m.responseBytes.Observe(float64(rec.size))
		}()
		next(rec, r)
	}
}

// method returns the method label. Unknown methods share one, because callers
// can invent them.
func (m *Metrics) method(method string) string {
	if m.o.ExcludeVerbs {
		return ""
	}
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch,
		http.MethodDelete, http.MethodConnect, http.MethodOptions, http.MethodTrace:
		return method
	}
	return "UNKNOWN"
}

// path returns the path label: the template that matches, or the part of the
// path that LowCardinality and the route allow.
func (m *Metrics) path(route *Route, path string) string {
	if path == "" { // CONNECT has none
		return ""
	}
	path = cleanPath(path)
	if route.Path != "" && !strings.Contains(route.Path, "{") {
		return path
	}
	if template := m.templates.match("", path); template != nil {
		return template.Path
	}
	// A template may also describe a path of the called app.
	if _, inApp, ok := strings.Cut(path, "/method/"); ok && route.Group == invokeGroup {
		if template := m.templates.match("", "/"+inApp); template != nil {
			return "/v1.0/invoke/{app_id}/method" + template.Path
		}
	}
	if m.o.LowCardinality || route.Name == notFoundName {
		return ""
	}
	return hideSegment(firstSegments(path, route.MetricSegments), route.MetricID) + route.MetricTail
}

// hideSegment replaces the nth segment of a path by "{id}", unless n is below 2 or the path has fewer.
func hideSegment(path string, n int) string {
	if n < 2 {
		return path
	}
	before, with := firstSegments(path, n-1), firstSegments(path, n)
	if before == with {
		return path
	}
	return before + "/{id}" + path[len(with):]
}

// firstSegments returns the first n segments of a path, or the whole path if n
// is 0.
func firstSegments(path string, n int) string {
	if n == 0 {
		return path
	}
	for i := range len(path) {
		if path[i] != '/' {
			continue
		}
		if n == 0 {
			return path[:i]
		}
		n--
	}
	return path
}
