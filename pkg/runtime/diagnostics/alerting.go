package diagnostics

import (
	"cmp"
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// AddAlerting is AddSource for a kind that no other metric shows, and adds a gauge for alerts. Each scrape asks the
// source, so it must not block. Call it once for a kind.
func (r *Recorder) AddAlerting(m *telemetry.Metrics, namespace string, kind symptom.Kind, s Source) {
	if r == nil {
		return
	}
	r.AddSource(s)
	m.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dapr_runtime_symptoms", Help: "Problems of a kind that this sidecar reports to dapr doctor.",
		ConstLabels: prometheus.Labels{"namespace": cmp.Or(namespace, "default"), "kind": string(kind)},
	}, func() float64 { return float64(len(s(context.Background()))) }))
}
