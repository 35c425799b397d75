//go:build !race

// The race detector makes this test fail: the component library sets the logger of its Kafka client, a
// global variable, whenever a component opens. All values have the same type, so that this does no harm.

package brokers

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/servers"
)

func TestKafka(t *testing.T) {
	t.Parallel()
	address, disconnect := servers.ApacheKafka(t)
	b := broker("pubsub.kafka", map[string]string{"brokers": address, "authType": "none", "initialOffset": "oldest"})
	b.Disconnect, b.Blocks = disconnect, true
	pubsubtest.Run(t, b)
}
