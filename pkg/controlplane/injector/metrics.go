package injector

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

type metrics struct {
	requests  prometheus.Counter
	succeeded *prometheus.CounterVec // by app id
	failed    *prometheus.CounterVec // by app id and reason
	appIDs    telemetry.Label
}

// Values of the label reason.
const (
	reasonRequest    = "request"
	reasonRequester  = "requester"
	reasonAppID      = "app_id"
	reasonComponents = "components"
)

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{
		requests: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "dapr_injector_sidecar_injection_requests_total",
			Help: "Pods that the API server asked the injector about.",
		}),
		succeeded: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dapr_injector_sidecar_injection_succeeded_total",
			Help: "Pods that got a sidecar.",
		}, []string{"app_id"}),
		failed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dapr_injector_sidecar_injection_failed_total",
			Help: "Pods that requested a sidecar and did not get one.",
		}, []string{"app_id", "reason"}),
	}
	r.MustRegister(m.requests, m.succeeded, m.failed)
	return m
}

// label returns an app id for a metric. Each label stays in memory, and an invalid id can have
// megabytes.
func (m *metrics) label(appID string) string {
	if inject.CheckAppID(appID) != nil {
		return ""
	}
	return m.appIDs.Limit(appID)
}
