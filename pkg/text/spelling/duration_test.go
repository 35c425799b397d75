package spelling_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

func TestOnlyDurationsAreRewritten(t *testing.T) {
	settings := map[string]string{
		"ackWait": "1d", "cleanupInterval": "PT90S", "streamTTL": "1w", "timeout": "90s", "readTimeout": "500", "maxConnAge": "soon", "password": "1d", "table": "P1D",
	}
	spelling.RewriteDurations(settings)
	require.Equal(t, map[string]string{
		"ackWait": "24h0m0s", "cleanupInterval": "1m30s", "streamTTL": "168h0m0s", "timeout": "90s", "readTimeout": "500", "maxConnAge": "soon", "password": "1d", "table": "P1D",
	}, settings)
}
