package delivery

import (
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// An app may have a topic for each of its users. The metrics must not fill the sidecar's memory.
func TestMetricsOfManyTopics(t *testing.T) {
	m := NewMetrics(telemetry.NewMetrics("shop"), "default")
	for i := range 2000 {
		topic := "\xff" + strconv.Itoa(i)
		m.Publish("broker", topic, time.Now(), nil)
		m.PublishBulk("broker", topic, time.Now(), 2, 0)
		m.Receive("broker", topic, "success", time.Now())
	}
	for _, metric := range []prometheus.Collector{m.egress, m.bulk, m.bulkEvents, m.bulkLatency, m.ingress} {
		require.Equal(t, 1001, testutil.CollectAndCount(metric))
	}
}
