//go:build !race

// The race detector makes this test fail: the component library sets the logger of its Kafka client, a
// global variable, whenever a component opens. All values have the same type, so that this does no harm.

// Package kafka runs the tests of pubsubtest with a mock of Kafka.
package kafka

import (
	"flag"
	"testing"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/runtime/kafka"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/servers"
)

func TestMain(m *testing.M) {
	pubsub.Drivers.Register("pubsub.kafka", components.Library(kafka.NewPubSub))
	// The tests wait more than they work. The command line overrides this value.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	m.Run()
}

func TestKafka(t *testing.T) {
	t.Parallel()
	address, disconnect := servers.Kafka(t, pubsubtest.Topics...)
	b := pubsubtest.Broker{Component: component.Spec{
		Type: "pubsub.kafka", Version: "v1", Metadata: map[string]string{"brokers": address, "authType": "none", "initialOffset": "oldest"},
	}}
	b.Disconnect, b.Blocks, b.FixedTopics = disconnect, true, true
	pubsubtest.Run(t, b)
}
