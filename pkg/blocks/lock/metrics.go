package lock

import "github.com/hyperdapr/dapr/pkg/telemetry"

// The operations in the metrics: each is an index of the names in newMetrics.
const (
	opTryLock = iota
	opUnlock
)

func newMetrics(m *telemetry.Metrics, namespace string) *telemetry.ComponentMetrics {
	return telemetry.NewComponentMetrics(m, "lock", namespace, "try_lock", "unlock")
}
