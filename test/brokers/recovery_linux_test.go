package brokers

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// Each server of the cluster serves one client. The one that hangs also leads the stream.
func TestAServerOfANATSClusterHangs(t *testing.T) {
	tier.Second(t, "needs nats-server")
	t.Parallel()
	topics := []string{"t0", "t1", "t2"}
	cluster, client := natstest.Cluster(t, topics...)
	var flowing sync.WaitGroup
	flowing.Add(len(topics))
	hang := sync.OnceFunc(func() {
		flowing.Wait()
		stream, err := client.Stream(t.Context(), "events")
		require.NoError(t, err)
		cluster.Hang(t, stream.CachedInfo().Cluster.Leader)
	})
	var group sync.WaitGroup
	for i, topic := range topics {
		flows := sync.OnceFunc(flowing.Done)
		group.Go(func() {
			defer flows()
			t.Run(topic, func(t *testing.T) {
				spec := brokerOf("pubsub.jetstream", map[string]string{"natsURL": cluster.URLs[i]}).Component // it learns of the others
				pubsubtest.Recovers(t, spec, topic, pubsubtest.Fault{Cause: func(*testing.T) {
					flows()
					hang()
				}})
			})
		})
	}
	group.Wait()
}
