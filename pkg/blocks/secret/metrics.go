package secret

import "github.com/hyperdapr/dapr/pkg/telemetry"

// The operations in the metrics: each is an index of the names in newMetrics.
const (
	opGet = iota
	opBulkGet
)

func newMetrics(m *telemetry.Metrics, namespace string) *telemetry.ComponentMetrics {
	return telemetry.NewComponentMetrics(m, "secret", namespace, "get", "bulk_get")
}
