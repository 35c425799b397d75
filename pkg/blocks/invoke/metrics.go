package invoke

import (
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	unaryType  = "unary"
	streamType = "stream"
)

// metrics are the metrics of service invocation. The series of each app are cached.
type metrics struct {
	reqSent, reqReceived, resSent, resReceived *prometheus.CounterVec
	endpointCalls                              *prometheus.CounterVec
	latency                                    *prometheus.HistogramVec

	callees telemetry.Cache[string, *calleeMetrics]
	callers telemetry.Cache[string, *callerMetrics]

	aclMetrics
}

func newMetrics(reg *telemetry.Metrics) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_runtime_service_invocation_" + name, Help: help}, labels)
	}
	m := &metrics{
		reqSent:       counter("req_sent_total", "Requests sent to other apps.", "dst_app_id", "type"),
		reqReceived:   counter("req_recv_total", "Requests received from other apps.", "src_app_id"),
		resSent:       counter("res_sent_total", "Responses sent to other apps.", "dst_app_id", "status"),
		resReceived:   counter("res_recv_total", "Responses received from other apps.", "src_app_id", "status", "type"),
		endpointCalls: counter("endpoint_total", "Calls of HTTPEndpoints, by the status of their last attempt.", "endpoint", "status"),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "dapr_runtime_service_invocation_res_recv_latency_ms", Help: "Milliseconds from a request to another app to its response.",
			Buckets: telemetry.LatencyBuckets,
		}, []string{"src_app_id", "status"}),
		aclMetrics: newACLMetrics(reg),
	}
	if reg != nil {
		reg.MustRegister(m.reqSent, m.reqReceived, m.resSent, m.resReceived, m.endpointCalls, m.latency)
	}
	return m
}

// calledEndpoint counts a call of an HTTPEndpoint. A call without a response has the status 14, as for an app.
func (m *metrics) calledEndpoint(name string, resp *app.Response, err error) {
	status := int(codes.Unavailable)
	if err == nil {
		status = resp.Status
	}
	m.endpointCalls.WithLabelValues(strings.ToValidUTF8(name, "\uFFFD"), strconv.Itoa(status)).Inc()
}

// calleeMetrics count the calls of one other app.
type calleeMetrics struct {
	m       *metrics
	appID   string
	calls   telemetry.Cache[string, prometheus.Counter] // by type
	results telemetry.Cache[outcome, result]
}

type outcome struct {
	callType string
	status   int
}

type result struct {
	count   prometheus.Counter
	latency prometheus.Observer
}

func (m *metrics) callee(appID string) *calleeMetrics {
	return m.callees.Get(strings.ToValidUTF8(appID, "\uFFFD"), func(id string) *calleeMetrics { return &calleeMetrics{m: m, appID: id} })
}

func (m *calleeMetrics) sent(callType string) {
	m.calls.Get(callType, func(t string) prometheus.Counter { return m.m.reqSent.WithLabelValues(m.appID, t) }).Inc()
}

// received counts a response. The latency is only measured for unary calls.
func (m *calleeMetrics) received(callType string, status int, after time.Duration) {
	r := m.results.Get(outcome{callType, status}, func(o outcome) result {
		s := strconv.Itoa(o.status)
		r := result{count: m.m.resReceived.WithLabelValues(m.appID, s, o.callType)}
		if o.callType == unaryType {
			r.latency = m.m.latency.WithLabelValues(m.appID, s)
		}
		return r
	})
	r.count.Inc()
	if r.latency != nil {
		r.latency.Observe(float64(after) / float64(time.Millisecond))
	}
}

// callerMetrics count the calls that one other app makes.
type callerMetrics struct {
	received prometheus.Counter
	results  telemetry.Cache[int, prometheus.Counter]
	newSent  func(status int) prometheus.Counter
}

func (m *metrics) caller(appID string) *callerMetrics {
	return m.callers.Get(strings.ToValidUTF8(appID, "\uFFFD"), func(id string) *callerMetrics {
		return &callerMetrics{
			received: m.reqReceived.WithLabelValues(id),
			newSent: func(status int) prometheus.Counter {
				return m.resSent.WithLabelValues(id, strconv.Itoa(status))
			},
		}
	})
}

func (m *callerMetrics) sent(status int) { m.results.Get(status, m.newSent).Inc() }
