package kafka_test

import (
	"context"
	"testing"

	"github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestABroadcastReadsAllPartitionsWithoutAGroup(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	lookups := watch[*kmsg.FindCoordinatorRequest](s, kmsg.FindCoordinator)
	s.write("orders", 0, "old")
	ctx, cancel := context.WithTimeout(t.Context(), 2*eventually.Limit)
	defer cancel()
	events, end, err := s.open(nil).Closer.(broker.Declarer).Behaviour().Broadcast(pubsub.SubscribeRequest{Topic: "orders"}).Receive(ctx)
	require.NoError(t, err)
	expect := func(partition int32, data string) {
		s.write("orders", partition, data)
		for event, err := range events {
			require.NoError(t, err)
			require.Equal(t, data, string(event.Data))
			require.NoError(t, event.Acknowledge())
			return
		}
		t.Fatal("no event arrives")
	}
	expect(0, "a")
	expect(1, "b")
	request := kmsg.NewPtrCreatePartitionsRequest()
	request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "orders", Count: 3}}
	_, err = request.RequestWith(ctx, s.client())
	require.NoError(t, err)
	expect(2, "in a new partition")
	expect(0, "c")
	end()
	require.Empty(t, lookups.list(), "joining and committing need a coordinator")
}
