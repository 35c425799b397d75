package kafka_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// The tests in this file use sarama as Dapr and older sidecars do.

func TestAKeyHasThePartitionThatSaramaGivesIt(t *testing.T) {
	const partitions = 7
	forBoth(t, func(s *server) {
		require.NoError(s.t, s.DeleteTopic("orders"))
		require.NoError(s.t, s.CreateTopic("orders", partitions, nil))
		c := s.open(nil)
		keys := append(numbers(1, 60), "", "größe", "customer-4711")
		for i, key := range keys {
			require.NoError(s.t, c.publish("x", values{[]string{"partitionKey", "__key"}[i%2]: key}))
		}
		var got []string
		for _, r := range s.read("orders", len(keys)) {
			want, err := sarama.NewHashPartitioner("orders").Partition(&sarama.ProducerMessage{Key: sarama.ByteEncoder(r.Key)}, partitions)
			require.NoError(s.t, err)
			require.Equal(s.t, want, r.Partition, "the key %q", r.Key)
			got = append(got, string(r.Key))
		}
		require.ElementsMatch(s.t, keys, got)
	})
}

// olderMember puts the values that it gets into a channel.
type olderMember chan string

func (olderMember) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (olderMember) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m olderMember) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		m <- string(message.Value)
	}
	return nil
}

func (s *server) joinWithSarama(strategy sarama.BalanceStrategy) (events olderMember, leave func()) {
	s.t.Helper()
	config := sarama.NewConfig()
	config.Version = sarama.V2_0_0_0
	config.ClientID = "older"
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Heartbeat.Interval = 200 * time.Millisecond
	config.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{strategy}
	group, err := sarama.NewConsumerGroup(s.ListenAddrs(), "app", config)
	require.NoError(s.t, err)
	events = make(olderMember, 100)
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			_ = group.Consume(ctx, []string{"shared"}, events) // the test notices missing events
		}
	})
	leave = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		require.NoError(s.t, group.Close())
	})
	s.t.Cleanup(leave)
	return events, leave
}

// awaitShares waits until so many members share the partitions of a topic evenly, and returns these by client ID.
func (s *server) awaitShares(topic string, members int) map[string][]int32 {
	s.t.Helper()
	shares := make(map[string][]int32)
	eventually.True(s.t, func() bool {
		clear(shares)
		group := s.GroupInfo("app")
		if group == nil || group.State != "Stable" {
			return false
		}
		for _, m := range group.Members {
			if own := m.Assignment[topic]; len(own) == len(s.PartitionInfos(topic))/members {
				shares[m.ClientID] = slices.Sorted(slices.Values(own))
			}
		}
		return len(shares) == members
	}, "%d members share %s", members, topic)
	return shares
}

// The first member is the group's leader, and so assigns the partitions of the other one.
//
// Settings of pubsub.kafka and bindings.kafka: consumerGroupRebalanceStrategy.
func TestAGroupIsSharedWithSarama(t *testing.T) {
	t.Parallel()
	for name, strategy := range map[string]func() sarama.BalanceStrategy{
		"range": sarama.NewBalanceStrategyRange, "roundrobin": sarama.NewBalanceStrategyRoundRobin, "sticky": sarama.NewBalanceStrategySticky,
	} {
		for _, leader := range []string{"older", "newer"} {
			t.Run(name+" led by the "+leader, func(t *testing.T) {
				t.Parallel()
				s := newServer(t, kfake.SeedTopics(4, "shared"))
				s.binding = leader == "older"
				c := s.open(values{"topics": "shared", "clientID": "newer", "consumerGroupRebalanceStrategy": name})
				var in *inbox
				if leader == "newer" {
					in = c.subscribe(nil, nil)
					s.awaitShares("shared", 1)
				}
				older, leave := s.joinWithSarama(strategy())
				if leader == "older" {
					s.awaitShares("shared", 1)
					in = c.subscribe(nil, nil)
				}
				shares := s.awaitShares("shared", 2)
				require.ElementsMatch(t, []int32{0, 1, 2, 3}, slices.Concat(shares["older"], shares["newer"]))
				for _, partition := range shares["newer"] {
					s.write("shared", partition, "for the newer")
					in.expect("for the newer")
				}
				for _, partition := range shares["older"] {
					s.write("shared", partition, "for the older")
				}
				eventually.True(t, func() bool { return len(older) == 2 }, "the older member has its events")

				leave()
				for partition := range int32(4) {
					s.write("shared", partition, strconv.Itoa(int(partition)))
				}
				require.ElementsMatch(t, numbers(0, 3), in.take(4), "each partition continues at the other member's offset")
			})
		}
	}
}

func TestStickyMembersKeepTheirPartitions(t *testing.T) {
	t.Parallel()
	s := newServer(t, kfake.SeedTopics(12, "shared"))
	join := func(id string) {
		s.open(values{"topics": "shared", "clientID": id, "consumerGroupRebalanceStrategy": "sticky"}).subscribe(nil, nil)
	}
	join("a")
	join("b")
	before := s.awaitShares("shared", 2)
	join("c")
	after := s.awaitShares("shared", 3)
	require.Subset(t, before["a"], after["a"])
	require.Subset(t, before["b"], after["b"])
}

// sarama commits later offsets with the leader epoch of the commit that it has found.
func TestAnOutdatedEpochOfSaramaRepeatsNothing(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.write("orders", 0, "in epoch 0")
	s.ShufflePartitionLeaders()
	s.write("orders", 0, "in epoch 1", "next")
	require.Positive(t, s.PartitionInfo("orders", 0).Epoch)
	s.commit(0, 2, 0)
	s.open(nil).subscribe(nil, nil).expect("next")
}
