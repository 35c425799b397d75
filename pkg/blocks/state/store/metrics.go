package store

import "github.com/hyperdapr/dapr/pkg/telemetry"

// The operations in the metrics: each is an index of the names in NewMetrics.
const (
	OpGet = iota
	OpSet
	OpDelete
	opBulkGet
	OpBulkDelete
	OpQuery
	opTransaction
	OpKeys
)

// NewMetrics returns the metrics for the calls of all stores.
func NewMetrics(m *telemetry.Metrics, namespace string) *telemetry.ComponentMetrics {
	return telemetry.NewComponentMetrics(m, "state", namespace,
		"get", "set", "delete", "bulk_get", "bulk_delete", "query", "transaction", "keys")
}
