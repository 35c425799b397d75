package crypto

import "github.com/hyperdapr/dapr/pkg/telemetry"

// The operations in the metrics: each is an index of the names in newMetrics.
const (
	opGetKey = iota
	opEncrypt
	opDecrypt
	opWrapKey
	opUnwrapKey
	opSign
	opVerify
)

func newMetrics(m *telemetry.Metrics, namespace string) *telemetry.ComponentMetrics {
	return telemetry.NewComponentMetrics(m, "crypto", namespace, "get_key", "encrypt", "decrypt", "wrap_key", "unwrap_key", "sign", "verify")
}
